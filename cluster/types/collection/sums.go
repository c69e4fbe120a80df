package collection

import (
	"slices"

	"kvstore/cluster/vclock"
)

// The cleared context removes the counters in elements, but cannot say what their sums were. So Clear leaves
// a tombstone for each element whose counter another node may continue; see vclock.Notes.

// maxSpent bounds the elements, removed ones included, that Clear reads for that. It holds the key for a few
// milliseconds. In a larger collection, a counter that is continued keeps its whole sum.
const maxSpent = 4096

// HasSums reports whether Clear would leave tombstones.
func (c *Copy) HasSums() bool { return len(c.withSums()) > 0 }

// withSums returns the elements with sums that Clear has to note.
func (c *Copy) withSums() (found vclock.Elements) {
	o, rules := c.object, RulesOf(c.env.Writer)
	counts := &o.Collection.Summary.Counts
	if n := counts[vclock.TypeHash] + counts[vclock.TypeSortedSet]; n == 0 || n > maxSpent || !rules.Sums {
		return nil
	}
	at := c.Situation()
	hasRivals := o.Context.Floor != 0 || slices.ContainsFunc(o.Context.Entries, func(d vclock.Dot) bool { return d.Node != at.Self })
	mayRead := !o.Paged() || rules.Distant || at.Unsettled // else no other node writes, and pages would cost each DEL
	if !hasRivals || !mayRead {
		return nil
	}
	c.load()
	left := maxSpent
	c.search(&c.elements, nil, nil, func(key, object []byte) bool {
		if _, _, plain := vclock.PeekString(object); !plain {
			if c.decode(&c.merged, object); c.merged.HasSums(at.Self) {
				found = found.Append(key, object)
			}
		}
		left--
		return left > 0
	})
	return found
}

// spend writes tombstones over some elements that Clear has just removed.
func (c *Copy) spend(elements vclock.Elements) {
	for len(elements) > 0 {
		var key, held []byte
		key, held, elements = elements.Cut()
		c.write(key, held, c.nextDot(), vclock.Sibling{Kind: vclock.Tombstone})
	}
}
