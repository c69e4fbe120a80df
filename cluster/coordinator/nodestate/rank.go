package nodestate

import (
	"cmp"

	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
)

// best ranks the usable replicas of a partition, and returns the position of the first, or -1. Each answer to "which
// node?" comes from here. The ranks are:
//
//  1. the elected leader
//  2. the prompt replicas
//  3. the others, except for those below
//  4. replicas that are being filled
//  5. outliers
//  6. stranded replicas; see package stranded
//
// The preference list decides within a rank. Each node judges for itself which replicas are prompt, and that changes
// with each stall. All nodes are told of the other ranks.
func (n *Node) best(v *quorum.View, p ring.Partition, usable, prompt uint64) (pos int) {
	usable = cmp.Or(usable&^n.Stranded.Among(v, p, usable), usable)
	if pos = n.leaderToAsk(v, p); pos >= 0 && usable>>uint(pos)&1 != 0 {
		return pos
	}
	if prompt&usable != 0 {
		return quorum.First(usable, prompt&usable)
	}
	return quorum.First(usable, v.WithoutUnfilled(p, v.WithoutOutliers(p, usable)))
}

// FirstToAsk returns the position of the usable replica that gets an attempt now, or -1. The caller leaves out the
// replicas that have refused its request.
func (n *Node) FirstToAsk(v *quorum.View, p ring.Partition, usable, prompt uint64) (pos int) {
	return n.best(v, p, usable, n.withoutAvoided(v, p, prompt))
}

// AgreedFirst returns the position of the replica that all nodes in the scope of a level rank first. It may be down.
func (n *Node) AgreedFirst(v *quorum.View, p ring.Partition, l op.Level) (pos int) {
	place := &v.Placements[p]
	return n.best(v, p, place.All()&place.Scope(l), 0)
}

// Ranked returns all replicas of a partition as indexes of members, in the order on which all nodes agree.
func (n *Node) Ranked(v *quorum.View, p ring.Partition) []uint16 {
	ranked := make([]uint16, 0, v.Placements[p].N)
	for left := v.Placements[p].All(); left != 0; {
		pos := n.best(v, p, left, 0)
		ranked, left = append(ranked, v.Lists[p][pos]), left&^(1<<uint(pos))
	}
	return ranked
}
