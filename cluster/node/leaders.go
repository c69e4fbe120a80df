package node

import (
	"math/bits"

	"kvstore/cluster/op"
	"kvstore/cluster/ring"
)

// Leaders returns for how many partitions this node sends its writes to each member at present. A partition has no
// leader while this node cannot tell, or while its writes are strict and lack a majority.
func (n *Node) Leaders() map[ring.NodeID]int {
	v, counts := n.state.View(), map[ring.NodeID]int{}
	if v == nil {
		return counts
	}
	_, levels := n.Replication()
	for p := range ring.Partition(v.Ring.Q) {
		place := &v.Placements[p]
		usable, prompt, unknown := v.SurveyAt(p, levels.W)
		lacksMajority := levels.Mode == op.Strict && 2*bits.OnesCount64(usable&place.All()) <= place.N
		if unknown != 0 || lacksMajority {
			continue
		}
		if member, _ := n.state.SoftPrimary(v, p, levels, usable, prompt&place.All(), 0, 0); member >= 0 {
			counts[v.Ring.Members[v.MemberAt(p, member)].ID]++
		}
	}
	return counts
}
