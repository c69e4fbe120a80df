package sim

import (
	"slices"
	"testing"
	"time"

	"kvstore/cluster/ring"
)

// While two nodes join three that have one partition, no transaction fails, and each takes effect once.
func TestPartitionsFollowTheNodes(t *testing.T) {
	playFailoverOf(t, 4, true, 0, func(s *failover) {
		if r := s.newest; r.Q != 8 || len(r.Members) != grownSize {
			s.fail("ring", "%d members have %d partitions", len(r.Members), r.Q)
		}
	}).report(t)
}

// An existing cluster gets a preferred primary from the setting, and loses it with the setting.
func TestExistingClusterAdoptsThePreference(t *testing.T) {
	playJournalScene(t, 1, 0, func(s *journalScene) {
		for _, want := range []int{1, 3} {
			s.World.c.Redis = want == 1
			for m := range s.machines {
				s.kill(m)
				s.start(m, (m+1)%3)
			}
			s.runFor(3 * time.Second)
			var primaries []ring.NodeID
			for p := range s.newest.InOrder() {
				primaries = append(primaries, s.newest.Replicas(p)[0])
			}
			if slices.Sort(primaries); len(primaries) != 8 || len(slices.Compact(primaries)) != want {
				s.fail("ring", "%d partitions have the primaries %v, want %d", s.newest.Q, primaries, want)
			}
		}
	}).report(t)
}
