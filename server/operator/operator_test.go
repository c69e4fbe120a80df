package operator

import (
	"testing"

	"kvstore/cluster/ring"
	"kvstore/server/admin"
)

// TestClusterRecoverReportsLoss checks that a recovery reports how many partitions are lost.
func TestClusterRecoverReportsLoss(t *testing.T) {
	var members []ring.Member
	for i, name := range []string{"n1", "n2", "n3", "n4"} {
		members = append(members, ring.Member{ID: ring.NodeID(i + 1), Name: name, DC: "dc1", Rack: "r", Weight: 1})
	}
	r, _, err := ring.Build(nil, members, ring.Options{ClusterID: 1, ClusterName: "c", Partitions: 4, N: 2})
	if err != nil {
		t.Fatal(err)
	}
	next, _, err := ring.Recover(r, []ring.NodeID{1, 2})
	if err != nil {
		t.Fatal(err)
	}
	want := 0
	for p := range ring.Partition(4) {
		if !r.Holds(p, 1) && !r.Holds(p, 2) {
			want++
		}
	}
	if got := lostIn(r, next); got != want || lostIn(r, r) != 0 {
		t.Errorf("%d partitions are lost, want %d", got, want)
	}
}

func TestOnlyFurtherNodesAddCapacity(t *testing.T) {
	stays, comes, goes := admin.PlanShare{Before: 3, After: 3}, admin.PlanShare{After: 3}, admin.PlanShare{Before: 3}
	for name, tc := range map[string]struct {
		shares []admin.PlanShare
		want   bool
	}{
		"a third node":  {[]admin.PlanShare{stays, stays, comes}, false},
		"a fourth node": {[]admin.PlanShare{stays, stays, stays, comes}, true},
		"a replacement": {[]admin.PlanShare{stays, stays, stays, goes, comes}, false},
	} {
		if got := addsCapacity(tc.shares, 3); got != tc.want {
			t.Errorf("%s adds capacity: %v", name, got)
		}
	}
}
