package coordinator

import (
	"testing"
	"testing/synctest"

	"kvstore/cluster/ring"
	"kvstore/cluster/ring/ringtest"
)

// Each quorum of two replicas needs the one that has just taken its place.
func TestTwoReplicasAreReadWhileOneCatchesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		must := func(r *ring.Ring, err error) *ring.Ring {
			if err != nil {
				t.Fatal(err)
			}
			return r
		}
		tc := newTestClusterOf(t, 3, 2)
		old := tc.preferenceList("k")[0]
		planned, _, err := ring.Replan(tc.ring, ring.Decommission{ID: old.id})
		partition := tc.ring.PartitionOf(ring.TokenOf(0, []byte("k")))
		move, _ := must(planned, err).TransferOf(partition)
		copying := must(ringtest.Begin(planned, move.To, []ring.Partition{partition}))
		for _, n := range tc.nodes {
			n.SetRing(copying, false)
		}
		tc.deliverUntil(old.submit("set", "k", "v"))
		for _, n := range tc.nodes {
			n.SetRing(must(ringtest.Switch(copying, move.To, []ring.Partition{partition})), false)
		}
		for _, n := range tc.nodes {
			r := n.submit("get", "k")
			if tc.deliverUntil(r); string(r.Out) != "v" || !tc.nodes[move.To].node.IsCatchingUp(partition) {
				t.Errorf("through %v: %q, %v", n.id, r.Out, r.Err)
			}
		}
	})
}
