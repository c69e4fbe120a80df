package stream

import (
	"iter"

	"kvstore/cluster/types/collection"
	"kvstore/cluster/vclock"
)

// Filter chooses pending entries, without a walk over the others. A nil Filter wants all.
type Filter func(owner string, delivered int64) bool

// OwnedBy wants the entries of a consumer.
func OwnedBy(consumer []byte) Filter {
	return func(owner string, _ int64) bool { return owner == string(consumer) }
}

// Until wants only those entries whose last delivery was at a time or before.
func (f Filter) Until(latest int64) Filter {
	return func(owner string, delivered int64) bool {
		return delivered <= latest && (f == nil || f(owner, delivered))
	}
}

func labelOfPending(e collection.Keyed) (owner string, delivered int64) {
	var p Pending
	p.decode(e.Value, e.Dot.Time)
	return string(p.Consumer), p.Time
}

// labeled returns the pending entries from the key that ends with from.
func (g *Group) labeled(from []byte) collection.Labeled {
	first := g.s.c.RankOfKey(append(g.prefix(nil, vclock.StreamPending), from...))
	return collection.Labeled{From: first, To: g.section(vclock.StreamPending).to, Label: labelOfPending}
}

// filtered yields the wanted entries from the key that ends with from.
func (g *Group) filtered(from []byte, f Filter) iter.Seq[Pending] {
	return func(yield func(Pending) bool) {
		visit := func(e collection.Keyed) bool { return yield(pendingOf(e)) }
		if f == nil {
			g.elements(vclock.StreamPending, from)(visit)
		} else {
			g.s.c.Filter(g.labeled(from), f, visit)
		}
	}
}
