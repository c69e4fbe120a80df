package coordinator

import (
	"sync"
	"testing"
	"testing/synctest"

	"kvstore/cluster/ring"
)

// The node of a branch gets a ring without its partition after the claim, or after the steps.
func TestRingChangeLeavesNoHalfTransaction(t *testing.T) {
	for _, requests := range []int{1, 2} {
		inTxnScene(t, func(s *txnScene) {
			without, _, err := ring.Replan(s.ring, ring.Replication{N: 1})
			for err == nil && len(without.Transfers) > 0 {
				next, step := without.Transfers[0], ring.Finish
				if next.Step == ring.Waiting {
					step = ring.Begin
				}
				without, err = step(without, next.Driver(), []ring.Partition{next.Partition})
			}
			if err != nil {
				t.Fatal(err)
			}
			key := "k"
			for s.preferenceList(key)[0] != s.b || without.Holds(without.PartitionOf(ring.TokenOf(0, []byte(key))), s.b.id) {
				key += "k"
			}
			r := s.run(s.a, "set A1 x; set "+key+" x")
			s.exchange(requests)
			var adopting sync.WaitGroup
			defer adopting.Wait()
			adopting.Go(func() {
				for _, n := range []*testNode{s.b, s.c, s.a} {
					n.SetRing(without, false)
				}
			})
			synctest.Wait()
			s.expect(r, "OK,OK,")
		})
	}
}
