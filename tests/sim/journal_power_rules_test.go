//go:build invariants

package sim

import (
	"slices"
	"testing"
	"time"

	"kvstore/cluster/owner/term"
	"kvstore/cluster/rpc/wire"
	"kvstore/tests/need"
)

// TestPowerRules is TestStrictRules for the flushes of votes and of effects.
func TestPowerRules(t *testing.T) {
	need.Release(t)
	const maxSeeds = 100
	limitGC(t)
	for _, rule := range []term.Rule{term.FlushVote, term.FlushEffects} {
		t.Run(rule.String(), func(t *testing.T) {
			for seed := *fromSeed; seed < *fromSeed+maxSeeds; seed++ {
				c := blackoutConfig(seed)
				c.Without = rule
				if b := playBlackout(t, c); b.failed() && b.failures[0].Invariant == "atomic" {
					t.Logf("without it, seed %d: %v", seed, b.failures[0])
					playBlackout(t, blackoutConfig(seed)).report(t)
					return
				}
			}
			t.Error("no transaction is torn without the rule")
		})
	}
}

// A vote reaches only the disk of its leader, which dies. The next leader aborts the run, and serves its key. Then all
// machines lose their power. The run must not return.
func TestAbortOutlastsAPowerFailure(t *testing.T) { onRegisters(t, abortOutlastsAPowerFailure) }

func abortOutlastsAPowerFailure(t *testing.T) {
	returns := func(seed uint64, without term.Rule) (hasReturned bool) {
		playJournalScene(t, seed, without, func(s *journalScene) {
			s.hold(func(_ int, m *wire.Message) bool {
				return m.Kind.Replicates() && s.sender == s.machines[s.a].nodeID
			})
			s.command(s.a, "mset", "{"+s.x+"}new", "1", "{"+s.y+"}new", "1")
			s.runFor(noticed)
			s.kill(s.a)
			s.hold(nil)
			before := s.command(s.b, "del", "{"+s.x+"}new")
			s.finish(before)
			for _, m := range s.machines {
				m.disk.LoseUnsynced()
				m.cutPower()
			}
			s.heal()
			s.runFor(5 * time.Second)
			after := s.command(s.b, "exists", "{"+s.x+"}new", "{"+s.y+"}new")
			s.finish(after)
			if hasReturned = after.Reply != ":0\r\n"; before.Reply != ":0\r\n" {
				t.Errorf("the run is not aborted: %v", before)
			}
		}).report(t)
		return hasReturned
	}
	seeds := []uint64{*fromSeed, *fromSeed + 1, *fromSeed + 2}
	if slices.ContainsFunc(seeds, func(seed uint64) bool { return returns(seed, 0) }) {
		t.Error("the aborted run has returned")
	}
	if !slices.ContainsFunc(seeds, func(seed uint64) bool { return returns(seed, term.FlushCarry) }) {
		t.Error("the run does not return without the rule either")
	}
}
