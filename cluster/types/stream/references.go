package stream

import (
	"math"
	"slices"
)

// References says what the removal of an entry does about the groups that have not finished it.
type References uint8

// The choices of Redis: KEEPREF, DELREF and ACKED.
const (
	Keep  References = iota // the entry stays pending
	Drop                    // it counts as acknowledged
	Spare                   // it is not removed
)

// Settle applies the choice to an ID, and reports whether its entry may go.
func (r References) Settle(groups []*Group, id ID) (mayGo bool) {
	if r == Drop {
		for _, g := range groups {
			g.Ack([]ID{id})
		}
	}
	return r != Spare || !slices.ContainsFunc(groups, func(g *Group) bool { return g.needs(id) })
}

// needs reports whether the group has yet to get or to acknowledge an ID. A late entry lies below Delivered.
func (g *Group) needs(id ID) bool {
	if g.Delivered.Less(id) || len(g.PendingWithID(id)) > 0 {
		return true
	}
	return g.start.Less(id) && slices.ContainsFunc(g.s.withID(g.s.writers(), id), func(e Entry) bool {
		return !slices.ContainsFunc(g.spans, func(p span) bool { return p.writer == e.writer && p.after.Less(id) && !p.upTo.Less(id) })
	})
}

// trimReferenced is Trim of up to n entries with Drop or Spare.
func (s Stream) trimReferenced(t Trimming, n int) (removed int) {
	groups := s.Groups()
	isPending := func(id ID) bool {
		return slices.ContainsFunc(groups, func(g *Group) bool { return len(g.PendingWithID(id)) > 0 })
	}
	for passed := (ID{}); removed < n; {
		var batch []Entry
		writers := s.writers()
		for e := range s.trimmable(writers, t, math.MaxInt).All() {
			if e.ID.Less(passed) || t.References == Spare && isPending(e.ID) {
				continue
			}
			if batch = append(batch, e); len(batch) == min(n-removed, trimBatch) {
				break
			}
		}
		s.remove(writers, batch)
		for _, e := range batch {
			if passed, removed = e.ID, removed+1; t.References == Drop {
				Drop.Settle(groups, e.ID)
			}
		}
		if len(batch) < trimBatch {
			break
		}
	}
	return removed
}
