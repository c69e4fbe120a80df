package collection

import (
	"bytes"
	"math"

	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

// This file keeps the contexts Trimmed and Acked of a stream, so that a stream leaves no tombstones of
// what passes through it. Package stream has the layout and the rules.

// WriterSize is the length of the name of a writer, which follows the section in the key of an entry.
const WriterSize = stepSize

// Situation is what the node that runs a command knows about its part in the key's partition.
type Situation struct {
	Self   vclock.Incarnation
	Sole   bool // no other node writes the key at the same time: the key is strict, or the node is alone
	Filled bool // the node is a replica that lacks nothing from before the horizon
	First  bool // the node is the first replica, and the partition is settled
	// Unsettled says that another node may have made events which this one has not seen, and which would merge.
	Unsettled bool
	// Centres is nil unless other data centres get the writes of the key later.
	Centres Centres
}

// Centres tells where the events of a key come from.
type Centres interface {
	// IsDistant reports whether an incarnation is known to write in another data centre.
	IsDistant(vclock.Incarnation) bool
}

// Situation returns that of the copy's writer.
func (c *Copy) Situation() Situation { return c.env.Writer.Situation() }

// IsComplete reports whether no event of an incarnation up to a dot can still arrive at this copy.
func (c *Copy) IsComplete(dot vclock.Dot) bool {
	s := c.Situation()
	isBehindHorizon := s.Filled && dot.Time <= c.env.Collected
	return s.Sole || dot.Node == s.Self || isBehindHorizon
}

// HasDropped reports whether a context has removed the entries of an incarnation up to a dot.
func (c *Copy) HasDropped(dot vclock.Dot) bool {
	h := &c.object.Collection
	return h.Trimmed.Covers(dot) || h.Cleared.Covers(dot)
}

// Trim removes an entry before which its incarnation has no living one.
func (c *Copy) Trim(key []byte, dot vclock.Dot) {
	c.beginEdit()
	if c.env.Writer.Alone() || c.IsComplete(dot) && c.raise(&c.object.Collection.Trimmed, dot, c.oldestEntry) {
		c.store(key, nil)
	} else {
		c.Delete(key)
	}
}

// fewIncarnations is the number of entries from which raise shortens a context.
const fewIncarnations = 8

// raise adds a dot to Trimmed or Acked, unless that is full. oldest returns the time before which no
// element lives that the context applies to.
func (c *Copy) raise(removed *vclock.Context, dot vclock.Dot, oldest func() hlc.Timestamp) bool {
	known := removed.Covers(vclock.Dot{Node: dot.Node, Time: removed.Floor + 1})
	if !known && len(removed.Entries) >= fewIncarnations && c.Situation().Filled {
		removed.Join(&vclock.Context{Floor: min(c.env.Collected, oldest()-1)})
	}
	if !known && len(removed.Entries) >= maxCleared {
		return false
	}
	removed.Add(dot)
	return true
}

// eachFirstEntry calls visit with the first entry of each writer. If visit has removed the entry, it returns
// true, and gets the next one.
func (c *Copy) eachFirstEntry(visit func(key, object []byte) (removed bool)) {
	const nameEnd = 2 + WriterSize
	end := func() int { return c.countBefore(vclock.TypeStream + 1) }
	for i := c.rank(&c.elements, []byte{byte(vclock.TypeStream), vclock.StreamEntries}); i < end(); {
		var key, object []byte
		c.walkFrom(&c.elements, i, walk{left: 1}, func(k, o []byte) bool {
			key, object = c.keep(k), o
			return false
		})
		if !visit(key, object) {
			i = max(i+1, c.rank(&c.elements, append(bytes.Clone(key[:min(nameEnd, len(key))]), math.MaxUint8)))
		}
	}
}

func (c *Copy) oldestEntry() hlc.Timestamp {
	oldest := hlc.Timestamp(math.MaxUint64)
	c.eachFirstEntry(func(_, object []byte) bool {
		at, _ := vclock.Ages(object)
		oldest = min(oldest, at)
		return false
	})
	return oldest
}

// pruneEntries removes the entries that Trimmed covers. The dots of a writer rise with its keys.
func (c *Copy) pruneEntries() {
	if c.object.Collection.Trimmed.Empty() {
		return
	}
	all := c.elements.living
	c.eachFirstEntry(func(key, object []byte) bool {
		before := c.elements.living
		if all-before < fewEdits {
			c.decode(&c.merged, object)
			c.replace(key, object, &c.merged)
		} else {
			c.revise(Range{From: key}, hasValueUpTo(c.object.Collection.Trimmed.Newest()), nil)
		}
		return c.elements.living < before
	})
}

// pendingRange has the pending elements of all groups.
func pendingRange() Range {
	return Range{[]byte{byte(vclock.TypeStream), vclock.StreamPending}, []byte{byte(vclock.TypeStream), vclock.StreamPending + 1}}
}

// prunePending removes the pending elements and their tombstones that Acked covers.
func (c *Copy) prunePending() {
	newest := c.object.Collection.Acked.Newest()
	matches := func(w weight) bool {
		hasOldValue := w.oldest != 0 && w.oldest <= newest
		return hasOldValue || w.removed != 0 && w.removed <= vclock.Second(newest)
	}
	for r := pendingRange(); newest != 0 && r.From != nil; {
		r.From = c.revise(r, matches, nil)
	}
}

// ForgetAcks replaces tombstones of pending elements by the context Acked. No living pending element has or
// has had a value from before the given time. So those of this incarnation are all acknowledged.
func (c *Copy) ForgetAcks(before hlc.Timestamp) {
	// Every replica passes the tombstones that stay. So many of those must be worth many that go.
	const most, fewStay, manyGo = 4096, 256, 1024
	upTo, going, staying, r := vclock.Dot{Node: c.Situation().Self}, 0, 0, pendingRange()
	matches := func(w weight) bool { return w.removed != 0 && w.removed <= vclock.Second(before) }
	c.search(&c.elements, r.From, matches, func(key, object []byte) bool {
		if !r.reaches(key) {
			return false
		}
		if dot, ok := vclock.PeekTombstone(object); ok && dot.Node == upTo.Node && dot.Time < before {
			going, upTo.Time = going+1, max(upTo.Time, dot.Time)
		} else {
			staying++
		}
		return going < most && staying < fewStay
	})
	if going == 0 || staying == fewStay && going < manyGo {
		return
	}
	if c.beginEdit(); c.raise(&c.object.Collection.Acked, upTo, func() hlc.Timestamp { return before }) {
		c.prunePending()
	}
}
