package sim

import (
	"flag"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/tests/need"
)

var removalSeeds = flag.Uint64("removals", 1, "how many seeds TestRemovalUnderFaults runs, from -seed on")

func TestRemovalUnderFaults(t *testing.T) {
	need.Long(t)
	need.MoreSeeds(t)
	limitGC(t)
	removals := uint64(0)
	for seed := *fromSeed; seed < *fromSeed+*removalSeeds; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := simulate(t, profile{"automatic removal", removeDead}.config(seed))
			removals += r.Metrics["removals"]
			report(t, r)
		})
	}
	if t.Logf("%d removals", removals); removals == 0 {
		t.Error("no node was removed")
	}
}

const removeAfter = 20 * time.Second

// runRemovalScene runs a scene on five machines. a, b and c are the replicas of the key.
func runRemovalScene(t *testing.T, act func(s *scene, a, b, c *machine)) {
	t.Helper()
	runScene(t, func(c *Config) { c.Machines, c.Members, c.RemoveAfter = 5, 5, removeAfter }, func(s *scene) {
		s.set(0, quorums, Acknowledged)
		list := s.preferenceList("k")
		act(s, s.machines[list[0]], s.machines[list[1]], s.machines[list[2]])
	})
}

// stopAll stops machines in order, at the same time.
func (s *scene) stopAll(machines ...*machine) {
	left := len(machines)
	for _, m := range machines {
		m.stop(func() { left-- })
	}
	s.await(time.Minute, "the stops", func() bool { return left == 0 })
}

// expectMembers lets enough time pass for all removals, and counts the members.
func (s *scene) expectMembers(want int) {
	s.t.Helper()
	if s.runFor(3 * removeAfter); len(s.newest.Members) != want || s.voters() != want {
		s.t.Errorf("%d members and %d voters, want %d", len(s.newest.Members), s.voters(), want)
	}
}

// setWithout writes the key while a replica is down, and returns as soon as it is back.
func (s *scene) setWithout(c, a, b *machine) string {
	c.kill()
	value := s.set(a.index, quorums, Acknowledged)
	c.start()
	s.await(time.Minute, "the return", func() bool {
		return s.connected(a.index, c.index) && s.connected(b.index, c.index) && c.up().Ready() == nil
	})
	s.runFor(20 * time.Millisecond)
	return value
}

func TestRemovalEndsAtTheNumberOfReplicas(t *testing.T) {
	need.Long(t)
	runRemovalScene(t, func(s *scene, a, b, c *machine) {
		a.kill()
		if s.runFor(removeAfter); s.voters() != 5 {
			t.Error("a node was removed early")
		}
		s.expectMembers(4)
		b.kill()
		s.expectMembers(3)
		c.kill()
		s.expectMembers(3)
	})
}

// TestRemovalAfterHandOver stops the only two holders of a write. The receipts must survive a
// restart of the third replica.
func TestRemovalAfterHandOver(t *testing.T) {
	need.Long(t)
	runRemovalScene(t, func(s *scene, a, b, c *machine) {
		value := s.setWithout(c, a, b)
		s.stopAll(a, b)
		c.kill()
		c.start()
		s.expectMembers(3)
		s.get(c.index, quorums, value)

		// The two return with their old ring, and reach only each other.
		s.split(1<<a.index|1<<b.index, time.Hour)
		a.start()
		b.start()
		s.runFor(10 * time.Second)
		for _, mode := range []op.Mode{op.Strict, op.Sloppy} {
			if o := s.do(a.index, op.Levels{W: op.Quorum, Mode: mode}, "set", "k"); o.Outcome == Acknowledged {
				t.Errorf("removed nodes acknowledge %v", o)
			}
		}
	})
}

// TestRemovalAfterStopsUnderLoad stops two replicas whose last entries the third one cannot commit.
func TestRemovalAfterStopsUnderLoad(t *testing.T) {
	need.Long(t)
	for turn := range 3 {
		runScene(t, func(c *Config) {
			c.Machines, c.Members, c.RemoveAfter, c.FlushTime = 5, 5, removeAfter, 20*time.Millisecond
			c.Pipeliners, c.Loops, c.Mode, c.Unrecorded, c.Timeout = 1, 1, op.Strict, true, 0
		}, func(s *scene) {
			list, acknowledged := s.preferenceList("k"), int64(0)
			for _, m := range slices.Repeat(list, 3) {
				s.listen(m).countUp("{k}n", func(n int64) { acknowledged = max(acknowledged, n) })
			}
			s.runFor(200 * time.Millisecond)
			s.stopAll(s.machines[list[(turn+1)%3]], s.machines[list[(turn+2)%3]])
			s.expectMembers(3)
			if got := s.listen(list[turn]).do("incr {k}n"); acknowledged == 0 || got.Int() <= acknowledged {
				t.Errorf("the counter has %s after %d", got.Raw, acknowledged)
			}
		})
	}
}

// countUp increments a key until that fails, or has happened 2,000 times.
func (l *listener) countUp(key string, note func(int64)) {
	l.send("incr "+key, func(reply redcon.RESP) {
		if reply.Type == redcon.Integer && reply.Int() < 2000 {
			note(reply.Int())
			l.countUp(key, note)
		}
	})
}

// TestRemovalSparesTheOnlyHolders cuts off two replicas, which acknowledge a write. Their receipts
// from an earlier stop must not count.
func TestRemovalSparesTheOnlyHolders(t *testing.T) {
	runRemovalScene(t, func(s *scene, a, b, c *machine) {
		s.stopAll(a, b)
		s.split(1<<c.index, 10*time.Second) // c misses their return
		a.start()
		b.start()
		s.runFor(8 * time.Second)
		s.set(a.index, quorums, Acknowledged)
		a.kill()
		b.kill()
		s.expectMembers(5)
	})
}

// TestRemovalDuringAJoin stops two new nodes while partitions still move to them.
func TestRemovalDuringAJoin(t *testing.T) {
	need.Long(t)
	for _, step := range []ring.Step{ring.Copying, ring.Switched} {
		runScene(t, func(c *Config) {
			c.Machines, c.Members, c.RemoveAfter, c.Keys = 5, 3, removeAfter, elements("e", 24, Strictly)
		}, func(s *scene) {
			s.writeAll()
			a, b := s.machines[3], s.machines[4]
			a.join()
			b.join()
			s.await(time.Minute, "the step", func() bool {
				return s.whole() && slices.ContainsFunc(s.newest.Transfers, func(t ring.Transfer) bool { return t.Step == step })
			})
			s.stopAll(a, b)
			s.expectMembers(3)
			s.writeAll()
		})
	}
}

// TestRemovalOfDataSurvivesPowerLoss cuts the power while a removed node deletes its data.
func TestRemovalOfDataSurvivesPowerLoss(t *testing.T) {
	need.Long(t)
	runRemovalScene(t, func(s *scene, a, _, _ *machine) {
		a.kill()
		s.expectMembers(4)
		a.start()
		a.shouldRun = false // it stays down once it knows
		s.await(time.Minute, "the refusal", func() bool { return a.process == nil })
		s.split(1<<a.index, time.Hour)
		for at := range uint64(25) {
			a.start()
			s.takeDown(Strike{Fault: PowerMidWrite, Length: time.Hour, Draw: at}, a)
			s.runFor(time.Second)
			a.kill()
		}
		if disk, err := a.contents(); err != nil || len(disk.objects) > 0 {
			t.Errorf("the disk holds %v, %v", disk, err)
		}
	})
}

// TestRemovalSilencesACutOffNode checks that a removed node which lives on returns no old value, and
// takes no write that it would delete later.
func TestRemovalSilencesACutOffNode(t *testing.T) {
	runRemovalScene(t, func(s *scene, a, b, _ *machine) {
		value := s.set(a.index, quorums, Acknowledged)
		s.isolate(a.index)
		s.get(a.index, ones, value)
		s.await(time.Minute, "the removal", func() bool { return s.voters() == 4 })
		for _, command := range []string{"get", "set"} {
			if o := s.do(a.index, ones, command, "k"); o.Outcome != Refused {
				t.Errorf("a removed node answers %v", o)
			}
		}
		s.get(b.index, ones, value)
	})
}
