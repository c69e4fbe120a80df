//go:build invariants

package sim

import (
	"strings"
	"testing"
	"time"

	"kvstore/cluster/owner/term"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/tests/linear"
	"kvstore/tests/need"
)

// ruleScenes has, for each rule, a schedule that leads to a wrong reply without it. a leads at first.
var ruleScenes = [term.Later + 1]func(s *strictScene, a, b, c int){
	term.Promise: func(s *strictScene, a, b, _ int) { // a deposed leader writes
		s.cut(a, b)
		s.do(a, "incr k")
		s.do(b, "incr k")
		s.do(a, "incr k")
	},
	term.Holder: func(s *strictScene, a, b, c int) { // two nodes ask for the same term
		s.cut(a, b)
		s.net.Slow(c, 10*time.Millisecond)
		rival := s.send(a, "incr k")
		s.do(b, "incr k")
		s.finish(rival)
	},
	term.Collect: func(s *strictScene, a, b, _ int) { // the new leader has missed a write
		s.cut(a, b)
		s.do(a, "incr k")
		s.do(b, "incr k")
	},
	term.Order: func(s *strictScene, a, b, _ int) { // a deposed leader has the latest timestamp
		s.cut(a, b)
		s.do(a, "incr k")
		s.do(b, "incr k", "incr k")
		s.runFor(noticed)
		s.do(a, "incr k", "incr k")
	},
	term.Majority: func(s *strictScene, a, b, c int) { // the leader dies with its write
		s.do(a, "incr k")
		s.mute(a, b, c)
		s.do(a, "incr k")
		s.kill(a)
		s.do(b, "incr k")
	},
	term.Carry: func(s *strictScene, a, b, c int) { // a leader tells of the earlier of two rivals
		rivalWrites(s, a, b, c)
		s.do(a, "del other", "getex k")
		s.kill(a)
		s.join(b, c)
		s.do(b, "getex k")
	},
	term.Confirm: deposedLeaderAnswers,
	term.Fresh:   deposedLeaderAnswers,
	term.Finish: func(s *strictScene, a, b, c int) { // a read sees a write that dies with its leader
		s.do(a, "set k x")
		s.cut(a, b)
		s.withhold(c, wire.Replicate, func() { s.do(a, "set k y") })
		s.do(a, "get k")
		s.kill(a)
		s.do(b, "get k")
	},
	term.Merge: func(s *strictScene, a, b, c int) { // a repair brings the earlier of two rivals to a majority
		rivalWrites(s, a, b, c)
		s.finish(s.send(a, "get k", "sloppy"))
		s.do(a, "get k")
		s.kill(a)
		s.join(b, c)
		s.do(b, "getex k")
	},
	term.Rejoin: func(s *strictScene, a, b, c int) { // the only witness of a write has lost it
		forgottenWrite(s, a, b, c)
		s.do(b, "incr k")
	},
	term.Horizon: func(s *strictScene, a, _, c int) { // a write arrives after its tombstone is collected
		deliver := s.withhold(c, wire.Replicate, func() { s.do(a, "set k x") })
		s.do(a, "del k")
		s.runFor(3 * s.c.Period)
		deliver()
		s.do(c, "get k")
	},
	term.List: func(s *strictScene, a, b, c int) { // a node reads by a list that has grown from three to five
		const reader = spare + 2
		s.addSpare(spare, spare+1, reader)
		s.do(a, "incr k")
		s.cut(reader, a, b, c, spare, spare+1)
		s.operate(s.machines[a], "five replicas", replan(ring.Weight{ID: s.machines[reader].nodeID}, ring.Commit{}, ring.Replication{N: 5}), nil)
		s.await(time.Minute, "five replicas", func() bool { return len(s.newest.Replicas(0)) == 5 && len(s.newest.Transfers) == 0 })
		s.cut(a, b, c)
		s.do(a, "incr k")
		s.c.RingSync = time.Second
		s.join(reader, b, c)
		s.do(reader, "get k")
	},
	term.Enter: func(s *strictScene, a, b, c int) { // the replica that has deposed a leader is replaced
		s.addSpare(spare)
		s.do(a, "incr k")
		s.cut(a, b, c)
		s.do(b, "del other")
		s.replace(c)
		s.awaitMove()
		s.do(a, "incr k")
		s.do(b, "incr k")
	},
	term.One: func(s *strictScene, a, b, c int) { // a leader takes its records from a replica without a vote
		forgottenWrite(s, b, a, c)
		s.net.Slow(b, 10*time.Millisecond)
		s.join(a, b)
		s.do(a, "del other", "incr k")
	},
	term.Resume: func(s *strictScene, a, b, c int) { // the list changes while only the leader has a write
		s.addSpare(spare)
		s.do(a, "incr k")
		s.cut(a, b)
		s.withhold(c, wire.Replicate, func() {
			sent := s.send(a, "incr k")
			s.runFor(noticed)
			s.replace(c)
			s.finish(sent)
			s.kill(a)
		})
		s.do(b, "get k")
	},
	term.Unknown: func(s *strictScene, a, b, _ int) { // the acknowledgements are lost
		s.do(a, "incr k")
		s.withhold(a, wire.ReplicateAck, func() { s.do(a, "incr k") })
		s.do(b, "get k")
	},
	term.Deadline: func(s *strictScene, a, _, c int) { // a command reaches the leader after it was settled
		deliver := s.withhold(a, wire.Write, func() { s.do(c, "incr k") })
		s.runFor(s.bounds.Settle)
		s.do(a, "getex k")
		deliver()
		s.do(a, "get k")
	},
	term.Expiry: func(s *strictScene, a, b, _ int) { // the clock of a reader is ahead
		s.machines[b].offset.Store(int64(tolerated))
		s.do(a, "set k x nx px 300")
		s.do(b, "get k")
	},
	term.Margin: func(s *strictScene, a, b, _ int) { // the clock of the next leader is ahead
		s.machines[b].offset.Store(int64(tolerated))
		s.do(a, "set k x nx px 400")
		s.kill(a)
		s.do(b, "set k y nx px 400")
	},
	term.Later: func(s *strictScene, a, b, _ int) { // the clock of the next leader is behind
		s.machines[a].offset.Store(int64(tolerated))
		s.do(a, "set k x", "fence k")
		s.kill(a)
		s.do(b, "set k y", "fence k")
	},
}

func deposedLeaderAnswers(s *strictScene, a, b, _ int) {
	s.cut(a, b)
	s.do(a, "set k x")
	s.do(b, "set k y")
	s.do(a, "getex k")
}

// rivalWrites leaves two writes that exclude each other: one at a, and one of a later term at b. Then
// b is isolated.
func rivalWrites(s *strictScene, a, b, c int) {
	s.do(a, "set k x")
	s.cut(a, b)
	s.withhold(c, wire.Replicate, func() {
		s.do(a, "set k y ifeq x")
		s.do(b, "del other")
		s.runFor(noticed) // for the sweep, which would spread the next write
		s.do(b, "set k z ifeq x")
	})
	s.cut(b, c)
}

// forgottenWrite leaves an acknowledged increment only at its leader, which is then isolated. One
// replica has missed it, and the other has lost it with its power.
func forgottenWrite(s *strictScene, leader, missed, lost int) {
	s.do(leader, "incr k")
	s.cut(leader, missed)
	s.runFor(2 * time.Second) // the logs are synced
	synced := s.machines[lost].diskImage()
	s.do(leader, "incr k")
	s.machines[lost].cutPower()
	s.machines[lost].insertDisk(synced)
	s.cut(leader, lost)
	s.start(lost, missed)
}

// TestStrictRules shows that each rule is needed, and that the checks notice its absence. A scene must
// be linearizable with all rules, and not without its own. Further seeds are tried only if background
// work has overtaken the schedule.
func TestStrictRules(t *testing.T) {
	need.Long(t)
	const maxSeeds = 100
	limitGC(t)
	for rule := term.Promise; rule <= term.Later; rule++ {
		t.Run(rule.String(), func(t *testing.T) {
			play := func(seed uint64, without term.Rule) *strictRun {
				c := sceneConfig(seed)
				c.Without = without
				return simulateStrict(t, c, func(s *strictRun) []*linear.Op { return (&strictScene{strictRun: s}).play(ruleScenes[rule]) })
			}
			var s *strictRun
			for seed := *fromSeed; seed < *fromSeed+maxSeeds; seed++ {
				if s = play(seed, rule); s.failed() && s.failures[0].Invariant == "strict" {
					t.Logf("without it, seed %d: %v", seed, s.failures[0])
					play(seed, 0).report(t)
					return
				}
			}
			t.Errorf("no reply is wrong without the rule; the last run:\n%s", strings.Join(s.story, "\n"))
		})
	}
}
