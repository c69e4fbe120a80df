package sim

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/vclock"
)

// A version is gone, below the floor of one that has not seen it. The checks of acknowledged writes and of hints
// must accept that only where the manual does.
func TestOnlyDocumentedRemovalsAreExcused(t *testing.T) {
	counter := Written{Kind: vclock.Counter, Cumulative: true}
	plain := Written{Kind: vclock.String, Replaces: true}
	again := Written{Kind: vclock.String, Replaces: true, Again: true}
	for _, c := range []struct {
		name         string
		gone, later  Written
		isEarlier    bool // the second version has the lower timestamp
		hidesNothing bool
		excused      bool
	}{
		{name: "SET over SET", gone: plain, later: plain},
		{name: "DEL over SET", gone: plain, later: Written{Kind: vclock.Tombstone, Replaces: true}},
		{name: "second attempt", gone: plain, later: again, excused: true},
		{name: "second attempt over a later write", gone: plain, later: again, isEarlier: true},
		{name: "second attempt that hides nothing", gone: plain, later: again, hidesNothing: true},
		{name: "SET over INCR", gone: counter, later: plain, excused: true},
		{name: "SET over a later INCR", gone: counter, later: plain, isEarlier: true},
		{name: "INCR over INCR", gone: counter, later: counter},
		{name: "VCLOCK SET over INCR", gone: counter, later: Written{Kind: vclock.String}},
	} {
		t.Run(c.name, func(t *testing.T) {
			gone, later := vclock.Dot{Node: 1, Time: 10}, vclock.Dot{Node: 2, Time: 20}
			if c.isEarlier {
				later.Time = 5
			}
			c.gone.Key, c.later.Key, c.later.Op = "k", "k", 1
			held := &vclock.Object{Siblings: []vclock.Sibling{{Dot: later, Kind: vclock.String}}, Context: vclock.Context{Floor: 15}}
			if c.hidesNothing {
				held.Context.Floor = 0
			}
			held.Context.Add(later)
			r, _, _ := heldResult(t)
			r.Dots, r.Disks[0]["k"] = versions{gone: c.gone, later: c.later}, held.Append(nil)
			if err := r.CheckAcknowledged("k"); (err == nil) != c.excused {
				t.Errorf("the check of acknowledged writes returns %v", err)
			}
			owed := &vclock.Object{Siblings: []vclock.Sibling{{Dot: gone, Kind: c.gone.Kind}}}
			if got := (&World{dots: r.Dots}).containsAll("k", held, owed, time.Now()); got != c.excused {
				t.Errorf("the hint counts as delivered: %v", got)
			}
		})
	}
}

func TestWhichCommandsAreAssignments(t *testing.T) {
	for command, want := range map[string]bool{
		"set k nx": true, "set k v PX 5": true, "set k v NX": false, "set k v get": false, "set k v ifeq w": false,
		"zadd k 1 m": true, "zadd k gt 1 m": false, "expire k 5": true, "expire k 5 nx": false, "del k": true, "incr k": false,
	} {
		if args := bytes.Fields([]byte(command)); isAssignment(string(args[0]), args) != want {
			t.Errorf("%s: want %v", command, want)
		}
	}
}

// A SET counts as a second attempt only if its first one was lost, at whichever node either one runs.
func TestSecondAttemptsAreRecognized(t *testing.T) {
	sloppy := op.Levels{R: op.Quorum, W: op.Quorum, Mode: op.Sloppy}
	for position := 1; position <= 2; position++ {
		runScene(t, func(c *Config) { c.Keys[0].Check = Kept }, func(s *scene) {
			order := s.preferenceList("k")
			expect := func(o *Op, again bool) {
				s.await(time.Minute, "a reply", func() bool { return o.Return != 0 })
				s.mu.Lock()
				defer s.mu.Unlock()
				isAgain := slices.ContainsFunc(s.runs[o.ID], func(d vclock.Dot) bool { return s.dots[d].Again })
				if o.Outcome != Acknowledged || isAgain != again {
					s.t.Errorf("%v; a second attempt: %v", o, isAgain)
				}
			}
			set := func(m int) *Op { return s.clients[0].submit(s.machines[m], "set", "k", sloppy) }
			for _, m := range order {
				expect(set(m), false)
			}
			lost := set(order[position])
			s.machines[order[0]].kill()
			expect(lost, true)
			expect(set(order[position]), false)
		})
	}
}

// Both sides of a network partition write a key. The scene asserts nothing more, so its checks alone have to
// notice if one write hides the other.
func TestChecksCoverWritesOfBothSides(t *testing.T) {
	runScene(t, func(c *Config) { c.Keys[0].Check = Kept }, func(s *scene) {
		order, sloppy := s.preferenceList("k"), op.Levels{R: op.One, W: op.One, Mode: op.Sloppy}
		s.isolate(order[0])
		s.set(order[0], sloppy, Acknowledged)
		s.runFor(time.Second)
		s.set(order[2], sloppy, Acknowledged)
	})
}
