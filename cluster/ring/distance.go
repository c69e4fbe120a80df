package ring

import (
	"cmp"
	"slices"
)

// Distance says what lies between two members. A greater one is slower, and costs more.
type Distance uint8

// The distances, from the least.
const (
	SameRack Distance = iota
	OtherRack
	OtherDC
)

// Distance returns the distance between two members. It is SameRack if one of them is no member.
func (r *Ring) Distance(a, b NodeID) Distance {
	switch x, y := r.Member(a), r.Member(b); {
	case x == nil || y == nil:
	case x.DC != y.DC:
		return OtherDC
	case x.Rack != y.Rack:
		return OtherRack
	}
	return SameRack
}

// AreDistant reports whether two members are in different data centres. r may be nil.
func (r *Ring) AreDistant(a, b NodeID) bool { return r != nil && r.Distance(a, b) == OtherDC }

// SpansDCs reports whether the members are in several data centres. r may be nil.
func (r *Ring) SpansDCs() bool {
	return r != nil && slices.ContainsFunc(r.Members, func(m Member) bool { return m.DC != r.Members[0].DC })
}

// NearestFirst returns nodes in the order of their distance from a member. Equally distant ones keep their order.
func (r *Ring) NearestFirst(from NodeID, ids []NodeID) []NodeID {
	return slices.SortedStableFunc(slices.Values(ids), func(a, b NodeID) int {
		return cmp.Compare(r.Distance(from, a), r.Distance(from, b))
	})
}

// ReplicasBeside returns the other replicas of a partition in the data centre of a member.
func (r *Ring) ReplicasBeside(p Partition, id NodeID) (ids []NodeID) {
	for _, other := range r.Replicas(p) {
		if other != id && !r.removed(other) && !r.AreDistant(id, other) {
			ids = append(ids, other)
		}
	}
	return ids
}
