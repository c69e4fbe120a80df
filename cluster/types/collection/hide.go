package collection

import (
	"slices"

	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

// This file decides which unseen events the write of an element hides; see vclock.Object.Hide.

// mayReturn reports whether an event that this node has not seen could repeat what a living element has.
func (c *Copy) mayReturn(key, held []byte) bool {
	t := vclock.Type(key[0])
	switch {
	case !t.IsCumulative(), !c.Situation().Unsettled:
		return false
	case vclock.InSection(key, vclock.StreamPending):
		// Acked cannot replace tombstones that hide. So a stream gets none for what this node has delivered
		// since another one last wrote.
		self := c.Situation().Self
		oldest, _ := vclock.Ages(held)
		return slices.ContainsFunc(c.object.Context.Entries, func(d vclock.Dot) bool { return d.Node != self && d.Time >= oldest })
	}
	return t != vclock.TypeStream || vclock.InSection(key, vclock.StreamGroups)
}

// hideReplaced comes before a write takes something from the element in c.one, whose encoding is held.
func (c *Copy) hideReplaced(key, held []byte, at hlc.Timestamp) {
	switch {
	case !lives(held), !c.mayReturn(key, held):
	case !c.hasExpired(held):
		c.one.Hide(at)
	case c.one.HasCounter():
		c.one.Hide(min(hlc.FromMillis(vclock.FieldDeadline(held)), at))
	default: // another node may have renewed the field in time
		c.one.Hide(c.one.NewestDot().Time)
	}
}

// Reset is Write for a value that takes something away, which older concurrent values must not bring back.
func (c *Copy) Reset(key, value []byte) {
	c.beginEdit()
	c.writeAs(resets, key, c.find(&c.elements, key), c.nextDot(), vclock.Sibling{Kind: vclock.String, Value: value})
}

// clearsBits reports whether new bytes lack a bit of the old ones in their place.
func clearsBits(old, written []byte) bool {
	for i, b := range written {
		if old[i]&^b != 0 {
			return true
		}
	}
	return false
}

// Repeat says that the command may have run at a failed node, no later than a time. Each element that it writes hides
// the events up to then, so that a later removal holds.
func (c *Copy) Repeat(upTo hlc.Timestamp) { c.repeated = upTo }

// Repeats reports whether Repeat was called.
func (c *Copy) Repeats() bool { return c.repeated != 0 }
