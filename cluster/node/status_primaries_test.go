package node

import (
	"slices"
	"testing"

	"kvstore/cluster/ring"
)

func TestPrimaryIsTheFirstReplicaThatIsNotDead(t *testing.T) {
	t.Parallel()
	for hasLocalPrimaries, want := range map[bool][]int{false: {0, 1, 0, 0}, true: {0, 1, 1, 0}} {
		nodes := []NodeStatus{
			{Member: ring.Member{DC: "east"}, State: "dead"}, {Member: ring.Member{DC: "west"}, State: "alive"},
			{Member: ring.Member{DC: "east"}, State: "alive"}, {Member: ring.Member{DC: "west"}, State: "alive"},
		}
		countPartition(nodes, []uint16{0, 1, 2, 3}, hasLocalPrimaries)
		var got []int
		for _, n := range nodes {
			got = append(got, n.PrimaryPartitions)
		}
		if !slices.Equal(got, want) {
			t.Errorf("local primaries %v: %v, want %v", hasLocalPrimaries, got, want)
		}
	}
}
