package node

import (
	"testing"
	"time"

	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
)

// An unsettled partition is compared soon, although its regular comparison is an hour away.
func TestPartitionsAreSettledSoon(t *testing.T) {
	t.Parallel()
	n := openAlone(t)
	m := openBeside(t, n)
	settled := func() bool {
		return n.Coordination.Unsettled() == 0 && m.Coordination.Unsettled() == 0 && n.Coordination.Unsynced()+m.Coordination.Unsynced() == 0
	}
	soon(t, "partitions to be settled", settled)
	began := time.Now()
	n.Coordination.SetReach(m.id.Node, quorum.Down)
	n.Coordination.SetReach(m.id.Node, quorum.Up)
	if n.Coordination.Unsettled() == 0 {
		t.Fatal("nothing is unsettled")
	}
	soon(t, "partitions to be settled again", settled)
	t.Logf("after %v", time.Since(began))
}

// Comparisons that do not settle a partition become seldom. The settler forgets settled
// partitions.
func TestComparisonsThatDoNotSettleBecomeSeldom(t *testing.T) {
	t.Parallel()
	n := openAlone(t)
	r, _ := amongFive(t, n)
	s := &settler{self: n.id.Node, ring: n.ring, requests: n.Coordination, keeper: n.Repair}
	for i := range r.Members {
		if id := r.Members[i].ID; id != n.id.Node {
			n.Coordination.SetReach(id, quorum.Down)
			n.Coordination.SetReach(id, quorum.Up)
		}
	}
	now := time.Now()
	known := s.settle(now, nil)
	if len(known) == 0 {
		t.Fatal("nothing is unsettled")
	}
	for p, u := range known {
		if later := u.due.After(now); later != (r.Replicas(p)[0] != n.id.Node) {
			t.Errorf("partition %d is due %v", p, u.due.Sub(now))
		}
	}
	for range 10 {
		now = now.Add(2 * settleSeldom)
		known = s.settle(now, known)
	}
	for p, u := range known {
		if u.wait != settleSeldom {
			t.Errorf("partition %d is compared every %v", p, u.wait)
		}
	}
	for p := range ring.Partition(r.Q) {
		n.Coordination.Settle(p, n.Coordination.Disturbances(p))
		n.Coordination.SyncPartition(p, n.Coordination.Disturbances(p))
	}
	if known = s.settle(now, known); len(known) > 0 {
		t.Errorf("%d partitions are remembered", len(known))
	}
}
