package ring

import (
	"fmt"
	"maps"
	"testing"
)

func TestEachDataCentreHasItsFallbacks(t *testing.T) {
	members := cluster(40, 40)
	for i := range members {
		members[i].DC = fmt.Sprint("dc", i%4)
	}
	r, _ := mustBuild(t, nil, members, Options{N: 3})
	for p := range Partition(r.Q) {
		want, got := map[string]int{}, map[string]int{}
		for _, id := range r.Replicas(p) {
			want[r.Member(id).DC] = 2
		}
		for _, id := range r.Fallbacks(p, nil) {
			dc := r.Member(id).DC
			if want[dc] == 0 {
				dc = "without a replica"
			}
			got[dc]++
		}
		if want["without a replica"] = spareFallbacks; !maps.Equal(got, want) {
			t.Fatalf("partition %d has the fallbacks %v, want %v", p, got, want)
		}
	}
}

// Whichever of 100 members is down, it holds up at most a tenth of the partitions.
func TestNoMemberIsANeighbourOfManyPartitions(t *testing.T) {
	for _, racks := range []int{1, 3, 10, 100} {
		r, _ := mustBuild(t, nil, cluster(100, racks), Options{N: 3})
		shared, most := map[NodeID]int{}, 0
		for p := range Partition(r.Q) {
			for _, id := range r.Neighbours(p) {
				shared[id]++
				most = max(most, shared[id])
			}
		}
		if t.Logf("%d racks: up to %d of %d partitions", racks, most, r.Q); most > r.Q/10 {
			t.Error("that is over a tenth")
		}
	}
}
