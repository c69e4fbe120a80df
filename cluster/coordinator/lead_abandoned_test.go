package coordinator

import (
	"testing"

	"kvstore/cluster/ring"
)

// A node that does not repeat its request for a lead must not keep other nodes from getting it.
func TestAnAbandonedRequestDoesNotContestTheLead(t *testing.T) {
	tc := newTestCluster(t, 3, func(o *Options) { o.Lead = func(ring.Partition) {} })
	list := tc.ring.Replicas(0)
	first := tc.nodes[list[0]]
	round := first.BeginLead(0, 1)
	first.Lost(list[2])
	if !first.TakeLead(0, round, false) {
		t.Fatal("the request is repeated although no operation waits")
	}
	if first.Contests(0, LeadRequest{From: list[1], Stamp: 2}) {
		t.Error("the node still contests the lead")
	}
}
