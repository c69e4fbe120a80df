package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/cluster/op"
	"kvstore/cluster/rpc/wire"
	"kvstore/tests/need"
)

// try sends a request that may fail.
func (s *scene) try(m int, levels op.Levels, args ...string) error {
	s.t.Helper()
	a := &sceneRequest{s: s}
	a.req = op.Request{Op: s.ops[args[0]], Proto: 2, Key: []byte(args[1]), Levels: levels, Done: a}
	for _, arg := range args {
		a.req.Args = append(a.req.Args, []byte(arg))
	}
	node := s.machines[m].up()
	node.Requests.Submit(&a.req)
	node.Requests.EndTurn()
	s.await(time.Minute, args[0], func() bool { return a.done })
	return a.req.Err
}

// An isolated leader stores a pop. The next term goes on without it, so the items must stay.
func TestStrictQueueDropsTheEditsOfADeposedLeader(t *testing.T) {
	for _, items := range []int{5, 600} {
		runScene(t, nil, func(s *scene) {
			order := s.preferenceList("k")
			s.say(order[0], quorums, "{k}q", fmt.Sprint("rpush i*", items))
			s.runFor(time.Second)
			s.split(1<<uint(order[0]), time.Hour)
			if err := s.try(order[0], quorums, "lpop", "{k}q", "3"); err != op.ErrTimeout {
				t.Errorf("at the isolated leader: %v", err)
			}
			s.runFor(4 * time.Second)
			s.hear(order[1], quorums, "{k}q", "lpop", "i0")
			s.heal()
			s.hear(order[0], quorums, "{k}q", "lpop", "i1")
			s.hearEverywhere("{k}q", "lindex 0; llen", fmt.Sprint("i2 ", items-2))
		})
	}
}

// No hint brings the missed edits, and the next write needs the replica that has missed them.
func TestStrictReplicaClosesItsGap(t *testing.T) { onRegisters(t, strictReplicaClosesItsGap) }

func strictReplicaClosesItsGap(t *testing.T) {
	runScene(t, func(c *Config) { c.HintBytes, c.Period = 1, time.Hour }, func(s *scene) {
		order := s.preferenceList("k")
		s.say(order[0], quorums, "{k}q", "rpush i*600")
		s.runFor(time.Second)
		s.machines[order[2]].kill()
		s.say(order[0], quorums, "{k}q", "lpop 100; rpush missed")
		s.machines[order[1]].kill()
		s.runFor(time.Second)
		s.machines[order[2]].start()
		s.await(time.Minute, "a majority", func() bool { return s.machines[order[0]].up().Ready() == nil })
		s.hear(order[0], quorums, "{k}q", "rpush last", "502")
		s.hear(order[2], ones, "{k}q", "lindex 0; lrange -2 -1", "i100 missed last")
		if s.machines[order[2]].up().Coordination.Metrics.Repairs.Load() == 0 {
			t.Error("the replica had no gap")
		}
	})
}

// Parts of a busy list are overtaken all the time, so each pull is followed by another gap.
func TestBusyReplicaRefusesNoPartAfterGaps(t *testing.T) {
	onRegisters(t, busyReplicaRefusesNoPartAfterGaps)
}

func busyReplicaRefusesNoPartAfterGaps(t *testing.T) {
	playJournalScene(t, *fromSeed, 0, func(s *journalScene) {
		s.finish(s.command(s.a, append([]string{"rpush", "{x}list"}, slices.Repeat([]string{"an item"}, 600)...)...))
		s.net.Steady(2 * time.Millisecond)
		parts := 0
		s.hold(func(to int, m *wire.Message) bool {
			if to != s.c || m.Kind != wire.Replicate && m.Kind != wire.ReplicateMany {
				return false
			}
			parts++
			return parts%3 == 0
		})
		for range 100 {
			s.command(s.a, "rpush", "{x}list", "more")
			s.runFor(2 * time.Millisecond)
		}
		s.deliver()
		if m := &s.machines[s.c].up().Coordination.Metrics; m.Missed.Load() > 0 || m.Repairs.Load() <= 3 {
			s.fail("calm", "%d parts are refused after %d pulls", m.Missed.Load(), m.Repairs.Load())
		}
	}).report(t)
}

// A client that forgets the mode does not weaken a strict key.
func TestDefaultWritesOfAStrictKeyAreStrict(t *testing.T) {
	runScene(t, nil, func(s *scene) {
		order := s.preferenceList("k")
		weak := op.Levels{Mode: op.Sloppy}.Or(ones)
		s.set(order[1], quorums, Acknowledged)
		last := s.set(order[2], weak, Acknowledged)
		s.isolate(order[0])
		s.set(order[0], weak, Refused)
		s.get(order[1], quorums, last)
		s.heal()
	})
}

// After a takeover, reads write nothing and a swept partition reads no majority first.
func TestTakeoverRewritesNothing(t *testing.T) {
	runScene(t, nil, func(s *scene) {
		order := s.preferenceList("k")
		s.say(0, quorums, "{k}read", "sadd a")
		s.say(0, quorums, "{k}written", "sadd a")
		s.runFor(time.Second)
		s.machines[order[0]].kill()
		s.runFor(time.Second)
		s.set(order[1], quorums, Acknowledged)
		s.runFor(time.Second)
		m := &s.machines[order[1]].up().Coordination.Metrics
		collects := m.StrictCollects.Load()
		s.hear(order[2], quorums, "{k}read", "scard", "1")
		s.hear(order[2], quorums, "{k}written", "sadd a b", "1")
		if m.StrictCarries.Load() != 0 || m.StrictCollects.Load() != collects || m.StrictWrites.Load() != 2 {
			t.Errorf("%d carries, %d collects, %d writes", m.StrictCarries.Load(), m.StrictCollects.Load()-collects, m.StrictWrites.Load())
		}
	})
}

// One node leads both lists, and reaches a majority of the source only. The next term of the destination
// drops the push, so the pop must not have happened.
func TestStrictMoveLosesNothing(t *testing.T) {
	need.Long(t)
	runScene(t, func(c *Config) { c.Machines, c.Partitions, c.Pipeliners, c.Loops = 5, 32, 1, 1 }, func(s *scene) {
		source := s.preferenceList("from")
		var to string
		var target []int
		for i := 0; target == nil || target[0] != source[0] || slices.Contains(target, source[1]); i++ {
			if to = fmt.Sprint("to", i); i == 1000 {
				panic("the ring has no such partition")
			}
			target = s.preferenceList(to)
		}
		client := s.listen(source[0])
		client.do("RPUSH from a b")
		if got := client.do("LMOVE from " + to + " LEFT LEFT").String(); got != "a" {
			t.Errorf("LMOVE: %s", got)
		}
		s.runFor(10 * time.Second)
		s.split(1<<uint(source[0])|1<<uint(source[1]), time.Hour)
		client.do("LMOVE from " + to + " LEFT LEFT")
		s.runFor(4 * time.Second)
		s.hear(target[1], quorums, to, "lpop 2", "a")
		s.heal()
		s.hearEverywhere("from", "lrange 0 -1", "b")
	})
}

// The leader of both lists is cut off at each moment of a move within one slot. The next term writes the
// destination only, and learns of the source when that leader returns. The item must be in a list.
func TestStrictMoveInOneSlotLosesNothing(t *testing.T) {
	need.Release(t)
	runScene(t, func(c *Config) { c.Pipeliners, c.Loops = 1, 1 }, func(s *scene) {
		const moments, steps, enough = 16, 96, 2 // the order of goroutines decides whether a cut hits the commit
		order, unknown := s.preferenceList("k"), 0
		for i := range steps {
			from, to := fmt.Sprint("{k}from", i), fmt.Sprint("{k}to", i)
			client, move := s.listen(order[0]), "lmove %s %s left left"
			if i%2 > 0 {
				client, move = s.listen(order[2]), "blmove %s %s left left 1"
			}
			s.awaitSettled()
			client.do("rpush " + from + " item")
			client.send(fmt.Sprintf(move, from, to), func(r redcon.RESP) {
				if strings.HasPrefix(r.String(), "TIMEOUT") {
					unknown++
				}
			})
			cutAfter := s.net.Delivered() + i/2%moments // not after a time, which random delays could make miss the commit
			s.loop.run(50*time.Millisecond, func() bool { return s.net.Delivered() >= cutAfter })
			s.net.Block(order[0], order[1])
			s.net.Block(order[0], order[2])
			s.runFor(4 * time.Second)
			s.say(order[1], quorums, to, "rpush other")
			s.heal()
			s.awaitSettled()
			if got := s.say(order[0], quorums, from, "lpop") + s.say(order[0], quorums, to, "lpop"); !strings.Contains(got, "item") {
				t.Errorf("%s, cut off after %d deliveries: the lists begin with %q", move, i/2%moments, got)
			}
		}
		for _, m := range s.machines {
			unknown += int(m.up().Coordination.Metrics.RetriesRun.Load())
		}
		if unknown < enough {
			t.Errorf("%d moves have timed out or run again", unknown)
		}
	})
}

// A leader returns, and needs longer for the edits that it has missed than any one write has time.
func TestStrictLeaderCatchesUpAcrossTimeouts(t *testing.T) {
	onRegisters(t, strictLeaderCatchesUpAcrossTimeouts)
}

func strictLeaderCatchesUpAcrossTimeouts(t *testing.T) {
	runScene(t, func(c *Config) { c.HintBytes = 1 }, func(s *scene) {
		setRate := func(rate int64) {
			for _, m := range s.machines {
				m.up().SetRepair(s.c.Period, s.c.Delay, rate)
			}
		}
		order := s.preferenceList("k")
		s.say(0, quorums, "{k}q", "rpush first")
		s.isolate(order[0])
		s.say(order[1], quorums, "{k}q", "rpush "+strings.Repeat("x", 500)+"*2000")
		setRate(10_000)
		s.heal()
		refusals, hasty := 0, op.Levels{Timeout: 4 * time.Millisecond}.Or(quorums)
		for ; refusals < 20 && s.try(order[0], hasty, "lset", "{k}q", "0", "new") != nil; refusals++ {
			s.runFor(20 * time.Millisecond)
		}
		if refusals == 0 || refusals == 20 {
			t.Errorf("%d refusals", refusals)
		}
		setRate(1 << 30)
	})
}
