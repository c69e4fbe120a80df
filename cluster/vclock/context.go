package vclock

import (
	"cmp"
	"slices"

	"kvstore/cluster/vclock/hlc"
)

// Incarnation identifies one history of writes of a node's data directory. A directory gets a new
// one when it is emptied or cloned, and when it may have lost writes that it had sent to others.
type Incarnation uint64

// Dot identifies one write event. No dot is ever issued twice. The Time of an event's dot is never
// zero.
type Dot struct {
	Node Incarnation
	Time hlc.Timestamp
}

// Compare is the total order of all events, in which the last writer wins: time first, then
// incarnation.
func (d Dot) Compare(e Dot) int {
	if c := cmp.Compare(d.Time, e.Time); c != 0 {
		return c
	}
	return cmp.Compare(d.Node, e.Node)
}

// Context is a version vector with exceptions: the events that a writer has seen. It covers
//
//   - every dot of a node in Entries up to the time there,
//   - every dot of any node up to Floor,
//   - the exact dots in Dots, without those before them.
//
// The zero Context covers nothing.
//
// Entries are sorted by incarnation, unique, and above the floor. Dots are sorted by Dot.Compare,
// unique, and not covered by the vector. So contexts with the same coverage are equal. Few contexts
// have Dots: see dots.go.
type Context struct {
	Floor   hlc.Timestamp
	Entries []Dot
	Dots    []Dot
}

// Order is the causal order of two contexts or objects.
type Order uint8

// The outcomes of a comparison: the left side is equal to, before, after or concurrent with the
// right one.
const (
	Equal Order = iota
	Before
	After
	Concurrent
)

// String returns the reply of VCLOCK COMPARE.
func (o Order) String() string {
	switch o {
	case Equal:
		return "equal"
	case Before:
		return "before"
	case After:
		return "after"
	}
	return "concurrent"
}

// orderOf derives the Order of a and b from the two coverage relations.
func orderOf(aCoversB, bCoversA bool) Order {
	switch {
	case aCoversB && bCoversA:
		return Equal
	case bCoversA:
		return Before
	case aCoversB:
		return After
	}
	return Concurrent
}

// CompareContexts returns the causal order of a and b.
func CompareContexts(a, b *Context) Order {
	return orderOf(a.CoversAll(b), b.CoversAll(a))
}

// Reset empties c and keeps its memory.
func (c *Context) Reset() {
	c.Floor = 0
	c.Entries = c.Entries[:0]
	c.Dots = c.Dots[:0]
}

// Set makes c a copy of d.
func (c *Context) Set(d *Context) {
	c.Floor = d.Floor
	c.Entries = append(c.Entries[:0], d.Entries...)
	c.Dots = append(c.Dots[:0], d.Dots...)
}

// Empty reports whether c covers nothing.
func (c *Context) Empty() bool {
	return c.Floor == 0 && len(c.Entries) == 0 && len(c.Dots) == 0
}

// Covers reports whether c has seen the event d.
func (c *Context) Covers(d Dot) bool {
	return c.vectorCovers(d) || len(c.Dots) > 0 && slices.Contains(c.Dots, d)
}

// vectorCovers reports whether c has seen d and all earlier events of its node.
func (c *Context) vectorCovers(d Dot) bool {
	if d.Time <= c.Floor {
		return true
	}
	i, found := c.find(d.Node)
	return found && d.Time <= c.Entries[i].Time
}

// CoversAll reports whether c has seen everything that d has seen.
func (c *Context) CoversAll(d *Context) bool {
	if d.Floor > c.Floor {
		return false
	}
	for _, e := range d.Entries {
		if !c.vectorCovers(e) {
			return false
		}
	}
	for _, e := range d.Dots {
		if !c.Covers(e) {
			return false
		}
	}
	return true
}

// Newest returns the time of the newest event that c has seen, or zero for an empty context. A
// writer with this context observes that time before it takes its own timestamp.
func (c *Context) Newest() hlc.Timestamp {
	newest := c.Floor
	for i := range c.Entries {
		newest = max(newest, c.Entries[i].Time)
	}
	if n := len(c.Dots); n > 0 {
		newest = max(newest, c.Dots[n-1].Time)
	}
	return newest
}

// Add makes c cover d and all earlier events of its node.
func (c *Context) Add(d Dot) {
	if d.Time <= c.Floor {
		return
	}
	i, found := c.find(d.Node)
	if !found {
		c.Entries = slices.Insert(c.Entries, i, d)
	} else {
		c.Entries[i].Time = max(c.Entries[i].Time, d.Time)
	}
	c.pruneDots()
}

// Join adds the coverage of d to c.
func (c *Context) Join(d *Context) {
	if d.Floor > c.Floor {
		c.raiseFloor(d.Floor)
	}
	for _, e := range d.Entries {
		c.Add(e)
	}
	for _, e := range d.Dots {
		c.addDot(e)
	}
}

// Bound drops the oldest entries until at most limit are left, and returns the number of dropped
// ones. The floor rises to the dropped entries, so c never covers less than before, and no replaced
// sibling comes back. But c then covers events of other nodes that are as old. Therefore only a
// write event bounds its context, and merging never does.
func (c *Context) Bound(limit int) (dropped int) {
	before := len(c.Entries)
	for len(c.Entries) > limit {
		c.raiseFloor(slices.MinFunc(c.Entries, Dot.Compare).Time)
	}
	return before - len(c.Entries)
}

// raiseFloor sets the floor and deletes the entries and dots that it makes redundant.
func (c *Context) raiseFloor(floor hlc.Timestamp) {
	c.Floor = floor
	kept := c.Entries[:0]
	for _, e := range c.Entries {
		if e.Time > floor {
			kept = append(kept, e)
		}
	}
	c.Entries = kept
	c.pruneDots()
}

// find returns the index of node's entry, or the index at which to insert it. Most contexts have
// one to three entries, for which a scan is fastest.
func (c *Context) find(node Incarnation) (index int, found bool) {
	for i := range c.Entries {
		if c.Entries[i].Node >= node {
			return i, c.Entries[i].Node == node
		}
	}
	return len(c.Entries), false
}
