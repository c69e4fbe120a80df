// Package calendar counts the records of each slot by a second, such as that of their deadline. Its size does not grow
// with the records: a long list of seconds is joined into ranges, which are narrow near the present.
//
// The engine's caller sorts the records into groups, such as databases, and passes a change with each write. Changes
// travel in the lists of package tally. A memtable collects them (Changes), and the manifest adds them up (Calendar).
// No type may be used concurrently.
//
// # On disk
//
// A change has the slot (uvarint), the byte 0, and the length of the rest (uvarint). An empty rest clears the slot.
// Otherwise the group (1 byte) and rows follow. A row has these signed varints:
//
//   - its first second minus that of the previous row, times two, plus one if it has further seconds
//   - the number of these, if it has any
//   - the change of its count
//
// For example, a record of group 2 in slot 5 moves from second 10 to second 13:
//
//	05 00 05 02 | 28 01 | 0c 02
package calendar

import "slices"

const (
	// Slots is the number of slots.
	Slots = 1 << 14
	// pageSlots is the number of slots that are allocated, and sorted, together.
	pageSlots = 128
)

// Group has the rows of one group in one slot. They are sorted, and do not overlap.
type Group struct {
	ID   uint8
	Rows []Row
}

// Calendar has the groups of all slots. The zero value is empty.
type Calendar struct {
	pages [Slots / pageSlots]*[pageSlots][]Group
}

// Of returns the groups of a slot that have rows. They are valid until the next change.
func (c *Calendar) Of(slot int) []Group {
	if p := c.pages[slot/pageSlots]; p != nil {
		return p[slot%pageSlots]
	}
	return nil
}

// Empty reports whether the calendar was never changed.
func (c *Calendar) Empty() bool { return *c == Calendar{} }

// Apply applies a valid list of changes. The Unix second now only decides which rows are joined.
func (c *Calendar) Apply(changes []byte, now uint32) {
	var more, sum []Row
	for slot, body := range each(changes) {
		if c.pages[slot/pageSlots] == nil {
			c.pages[slot/pageSlots] = new([pageSlots][]Group)
		}
		groups := &c.pages[slot/pageSlots][slot%pageSlots]
		if len(body) == 0 {
			*groups = nil
			continue
		}
		i := slices.IndexFunc(*groups, func(g Group) bool { return g.ID == body[0] })
		if i < 0 {
			i, *groups = len(*groups), append(*groups, Group{ID: body[0]})
		}
		g := &(*groups)[i]
		more = decodeRows(more[:0], body)
		switch sum = Join(add(sum[:0], g.Rows, more), now); {
		case len(sum) == 0:
			*groups = slices.Delete(*groups, i, i+1)
		case len(sum) > cap(g.Rows):
			g.Rows = slices.Clone(sum) // append would double the memory
		default:
			g.Rows = append(g.Rows[:0], sum...)
		}
	}
}

// Append appends the changes that make c of an empty calendar.
func (c *Calendar) Append(dst []byte) []byte {
	for at, p := range &c.pages {
		for i := 0; p != nil && i < pageSlots; i++ {
			for _, g := range p[i] {
				dst = AppendChange(dst, at*pageSlots+i, g.ID, g.Rows...)
			}
		}
	}
	return dst
}
