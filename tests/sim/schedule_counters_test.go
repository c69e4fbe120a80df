package sim

import (
	"testing"
	"time"

	"kvstore/tests/need"
)

// TestFallbackCountsAgain checks a fallback that counts, hands its counter over, forgets it, and
// then is a fallback again. Its new increments must not replace its old ones.
func TestFallbackCountsAgain(t *testing.T) {
	need.Long(t)
	runScene(t, func(c *Config) { useFiveNodes(c); useCounter(c) }, func(s *scene) {
		others, set := s.nonReplicas("n"), uint64(0)
		for _, m := range others {
			set |= 1 << uint(m)
		}
		for range 2 {
			s.split(set, time.Hour)
			s.runFor(4 * time.Second)
			for range 2 {
				if o := s.do(others[0], sloppily, "incr", "n"); o.Outcome != Acknowledged {
					t.Errorf("%v", o)
				}
			}
			s.heal()
			s.awaitHandoff()
			s.runFor(2 * time.Minute)
		}
		s.incr(others[0], "5")
	})
}

// TestFormerReplicaCountsAsFallback checks a replica that counts, hands its partition over and
// drops it. It then becomes a fallback for the new replicas. Its new increments must not replace
// its old ones.
func TestFormerReplicaCountsAsFallback(t *testing.T) {
	need.Long(t)
	runScene(t, func(c *Config) { c.Machines, c.Members, c.N = 7, 3, 3; useCounter(c) }, func(s *scene) {
		for range 3 {
			for m := range 3 {
				s.do(m, sloppily, "incr", "n")
			}
		}
		for _, m := range s.machines[3:] {
			m.join()
		}
		s.await(time.Minute, "all to join", func() bool { return len(s.newest.Members) == 7 })
		s.awaitQuiet()
		s.awaitWhole("to be whole")
		s.runFor(time.Minute)
		set := uint64(0)
		for _, m := range s.nonReplicas("n") {
			set |= 1 << uint(m)
		}
		s.split(set, time.Hour)
		s.runFor(4 * time.Second)
		for _, m := range s.nonReplicas("n") {
			s.do(m, sloppily, "incr", "n")
			s.do(m, sloppily, "incr", "n")
		}
		s.heal()
		s.awaitHandoff()
	})
}
