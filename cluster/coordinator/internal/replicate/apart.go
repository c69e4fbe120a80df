package replicate

import (
	"slices"

	"kvstore/cluster/op"
	"kvstore/cluster/vclock"
)

// Where each data centre has its own primaries, a write at a local level runs apart from the others. What they write
// meanwhile is concurrent, and makes no replica stale.

// dropDistant takes the siblings of other data centres out of what a replica holds. It reports whether the write has
// seen all others, or its node has made them since. A strict record overrules the write wherever it comes from.
func (r *Replication) dropDistant(held, sent *vclock.Object) (seenAll bool) {
	if held.Term != 0 {
		return false
	}
	held.Siblings = slices.DeleteFunc(held.Siblings, func(s vclock.Sibling) bool { return r.to.View.IsDistant(s.Node) && !sent.Has(s.Dot) })
	own := sent.NewestDot()
	return !slices.ContainsFunc(held.Siblings, func(s vclock.Sibling) bool {
		isLater := s.Node == own.Node && s.Time > own.Time
		return !isLater && !sent.Has(s.Dot) && !sent.Context.Covers(s.Dot)
	})
}

// otherPrimaries returns the positions of the replicas that may run writes which have to see this one. Those are the
// replicas before this node. A write at each_quorum promises that to all data centres, so it adds their primaries.
func (r *Replication) otherPrimaries() (positions uint64) {
	place := r.to.Place()
	if here := r.to.View.Local[r.to.Partition]; here > 0 {
		positions = (1<<uint(here) - 1) & r.to.Scope()
	}
	if place.Apart != 0 && r.to.Levels.W == op.EachQuorum {
		_, prompt := r.to.View.Reachable(r.to.Partition)
		for _, dc := range place.DCs[:place.NumDCs] {
			dc &= prompt
			positions |= dc & -dc
		}
	}
	return positions
}
