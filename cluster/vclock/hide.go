package vclock

import (
	"slices"

	"kvstore/cluster/vclock/hlc"
	"kvstore/cluster/vclock/hll"
)

// IsCumulative reports whether an edit of an element of the type may repeat what the element had before.
// Increments, deadlines of fields, chunks and consumer groups do. Members of sets and items of lists do not.
func (t Type) IsCumulative() bool { return t.IsCollection() && t != TypeSet && t != TypeList }

// IsCounting reports whether the elements of the type can be counters.
func (t Type) IsCounting() bool { return t == TypeHash || t == TypeSortedSet }

// IsCumulative reports whether a later version of the sibling would repeat its content, and would show beside a
// newer concurrent one.
func (s *Sibling) IsCumulative() bool {
	if s.Kind == String {
		return hll.Looks(s.Value)
	}
	return s.Kind == Counter || s.Edited().IsCumulative()
}

// MustHide reports whether an event that replaces o has to hide unseen ones, because a sibling is cumulative.
// Between data centres, the unseen increments of a counter count instead.
func (r Rules) MustHide(o *Object) bool {
	for i := range o.Siblings {
		if s := &o.Siblings[i]; s.IsCumulative() && (s.Kind != Counter || !r.Distant) {
			return true
		}
	}
	return false
}

// HasCounter reports whether one of the siblings is a counter.
func (o *Object) HasCounter() bool {
	return slices.ContainsFunc(o.Siblings, func(s Sibling) bool { return s.Kind == Counter })
}

// Hide makes the object cover all events before a time, seen or not; see the package comment. It comes before the
// Update or Clear of an event that is no earlier.
func (o *Object) Hide(before hlc.Timestamp) {
	if before > o.Context.Floor+1 {
		o.Context.raiseFloor(before - 1)
	}
}
