package stream

import (
	"cmp"
	"iter"
	"math"
	"slices"

	"kvstore/cluster/types/collection"
	"kvstore/cluster/vclock"
)

// Filter chooses pending entries, without a walk over the others. A nil Filter wants all.
type Filter func(owner string, delivered int64) bool

// OwnedBy wants the entries of a consumer.
func OwnedBy(consumer []byte) Filter {
	label := ownedLabel + string(consumer)
	return func(owner string, _ int64) bool { return owner == label }
}

// Until wants only those entries whose last delivery was at a time or before, and released ones.
func (f Filter) Until(latest int64) Filter {
	return func(owner string, delivered int64) bool {
		isIdle := delivered <= latest || owner == ""
		return isIdle && (f == nil || f(owner, delivered))
	}
}

// ownedLabel precedes the name of a consumer in a label. That of a released entry is empty.
const ownedLabel = "+"

func labelOfPending(e collection.Keyed) (owner string, delivered int64) {
	var p Pending
	p.decode(e.Value, e.Dot.Time)
	if p.Released {
		return "", p.waitingSince()
	}
	return ownedLabel + string(p.Consumer), p.Time
}

// waitingSince orders the entries for Claimable. Released ones come first, in the order of their release.
func (p Pending) waitingSince() int64 {
	if p.Released {
		return math.MinInt64 + int64(p.written)
	}
	return p.Time
}

// Claimable returns the n entries that have waited longest among those that Until wants. It leaves out the
// deleted ones.
func (g *Group) Claimable(latest int64, n int) (found []Pending) {
	bound := int64(math.MaxInt64)
	keepFirst := func() {
		slices.SortFunc(found, func(p, q Pending) int {
			return cmp.Or(cmp.Compare(p.waitingSince(), q.waitingSince()), cmp.Compare(p.written, q.written))
		})
		if len(found) >= n {
			found, bound = found[:n], found[n-1].waitingSince()
		}
	}
	mayBeFirst := Filter(func(_ string, since int64) bool { return since <= bound })
	for p := range g.filtered(nil, mayBeFirst.Until(latest)) {
		if _, fate := g.Entry(p); fate == Present {
			found = append(found, p)
		}
		if len(found) == 2*n {
			keepFirst()
		}
	}
	keepFirst()
	return found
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
