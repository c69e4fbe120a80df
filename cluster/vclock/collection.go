package vclock

import (
	"bytes"
	"slices"

	"kvstore/cluster/vclock/hlc"
)

// Type is the type of the value that a key holds, as clients see it. The numbers are stored.
type Type uint8

// The types. Those from TypeHash on are collections.
const (
	TypeNone   Type = iota // the key does not exist
	TypeString             // counters too
	TypeHash
	TypeSet
	TypeSortedSet
	TypeList
	TypeStream
	TypeChunks // a string in parts, which clients see as TypeString
	TypeJSON   // its only element is the document
	TypeBloom  // a Bloom filter
	types
)

// Seen returns the type that clients see for a stored one.
func (t Type) Seen() Type {
	if t == TypeChunks {
		return TypeString
	}
	return t
}

// IsCollection reports whether a value of the type consists of elements.
func (t Type) IsCollection() bool { return t >= TypeHash && t < types }

// Collection is what an object has beside its siblings once its key has held a type with elements.
// Its byte slices are shared like the values of siblings, and never changed in place.
type Collection struct {
	// Used is false for a key that has only held strings. All other fields are zero then.
	Used bool
	// Extended says that the key has held something that needs the extended head. The edit that
	// adds such a thing sets it. It stays, because tombstones and other replicas may still have that thing.
	Extended bool
	// Cleared removes every value of an element whose dot it covers. It has no exact dots.
	Cleared Context
	// Trimmed is like Cleared, but removes only the entries of a stream.
	Trimmed Context
	// Acked removes only the pending elements of a stream, and those of their tombstones that it covers.
	Acked Context
	// Expiry is the last deadline that all elements were given; see Object.Expiry.
	Expiry Expiry
	// Replaced is the time of the last event that gave an existing element another value.
	Replaced hlc.Timestamp
	// Summary describes the elements of Tree if there is one, else Elements.
	Summary Summary
	// Tree is the root of the pages in which one replica keeps a large collection. It means nothing
	// to other nodes. Package collection defines it.
	Tree []byte
	// Elements are all elements, or with a Tree, some that are still to be merged into it.
	Elements Elements
}

// Expiry is a deadline and the event that set it. The later event wins.
type Expiry struct {
	Dot
	At int64 // Unix milliseconds, 0 for none
	// Void says that the event has only emptied the collection, or begun it anew. At is 0 then, and concurrent
	// edits keep their deadline.
	Void bool
}

// Floor returns the time up to which elements expire with the deadline.
func (e Expiry) Floor() hlc.Timestamp { return max(hlc.FromMillis(e.At)-1, e.Time) }

func (c *Collection) reset() {
	c.Cleared.Reset()
	c.Trimmed.Reset()
	c.Acked.Reset()
	*c = Collection{Cleared: c.Cleared, Trimmed: c.Trimmed, Acked: c.Acked}
}

func (c *Collection) set(d *Collection) {
	cleared, trimmed, acked := c.Cleared, c.Trimmed, c.Acked
	acked.Set(&d.Acked)
	trimmed.Set(&d.Trimmed)
	cleared.Set(&d.Cleared)
	*c = *d
	c.Cleared, c.Trimmed, c.Acked = cleared, trimmed, acked
}

// SetElements makes e all elements of the collection.
func (c *Collection) SetElements(e Elements) { c.Tree, c.Elements, c.Summary = nil, e, e.Summary() }

// Clears reports whether the collection has cleared all events of a context.
func (c *Collection) Clears(seen *Context) bool {
	return c.Cleared.CoversAll(&Context{Floor: seen.Floor, Entries: seen.Entries})
}

// horizonEntry is the entry of Collection.Cleared that belongs to no incarnation; see Begin.
const horizonEntry = ^Incarnation(0)

// Begin notes the horizon of the replica at which a collection begins. That replica may have collected
// an expired collection of the key, which others hold until they learn of the horizon.
func (c *Collection) Begin(horizon hlc.Timestamp) {
	if horizon != 0 {
		c.Cleared.Add(Dot{Node: horizonEntry, Time: horizon})
	}
}

// Supersedes reports whether no element of o belongs to the collection: it has cleared them, or they
// had expired at the horizon of Begin. Otherwise a new deadline would revive those.
func (c *Collection) Supersedes(o *Object) bool {
	if c.Clears(&o.Context) {
		return true
	}
	i, found := c.Cleared.find(horizonEntry)
	if !found {
		return false
	}
	horizon := c.Cleared.Entries[i].Time
	return Expired(o.ElementsEnd(), horizon.Millis()) &&
		!slices.ContainsFunc(o.Siblings, func(s Sibling) bool { return s.Kind == Edit && s.Time > horizon })
}

// Paged reports whether the object is the head of a large collection, and so lacks elements.
func (o *Object) Paged() bool { return len(o.Collection.Tree) > 0 }

// Shown returns the type that clients see, and the deadline after which they see none. A string
// shows if it is the newest sibling. Otherwise elements show, those of the last edited type first.
func (o *Object) Shown() (t Type, deadline int64) {
	if kind, deadline := o.Front(); kind == String || kind == Counter {
		return TypeString, deadline
	}
	counts := &o.Collection.Summary.Counts
	for u := TypeHash; u < types; u++ {
		if counts[u] > 0 {
			t = u
		}
	}
	for i := range o.Siblings {
		if u := o.Siblings[i].Edited(); counts[u] > 0 {
			t = u
		}
	}
	if t == TypeNone {
		return t, 0
	}
	return t, o.ElementsEnd()
}

// Outlives reports whether a node that did not know the collection's deadline has edited it after
// that deadline. The elements from after Expiry.Floor then form a new collection.
func (o *Object) Outlives() bool {
	e := o.Expiry()
	for i := range o.Siblings {
		s := &o.Siblings[i]
		isLate := e.At != 0 && s.Time > e.Floor()
		if isLate && s.Deadline != e.At && o.leftElements(s) {
			return true
		}
	}
	return false
}

// IsEarlyFor reports whether a deadline is still to come at a Unix millisecond, and the timestamps of the object cannot
// tell that. They lead the time after clocks were set back.
func (o *Object) IsEarlyFor(e Expiry, now int64) bool {
	leads := o.NewestDot().Time.Millis()-now > 2*hlc.MaxAhead.Milliseconds()
	return now != 0 && leads && !Expired(e.At, now)
}

// OutlivesAt is Outlives for a command at a Unix millisecond.
func (o *Object) OutlivesAt(now int64) bool { return o.Outlives() && !o.IsEarlyFor(o.Expiry(), now) }

// leftElements reports whether a sibling is an edit that is not known to have emptied the collection.
func (o *Object) leftElements(s *Sibling) bool {
	e := &o.Collection.Expiry
	return s.Kind == Edit && (!e.Void || e.Dot != s.Dot)
}

// IsLateConversion reports whether the type that shows is the chunks of a deleted plain string. Its tombstone has
// no collection that could have cleared them.
func (o *Object) IsLateConversion(shown Type) bool {
	last := o.Newest()
	return shown == TypeChunks && last != nil && last.Kind == Tombstone
}

// MayShowNothing reports whether commands may find no element, although Shown has a collection that has not expired.
func (o *Object) MayShowNothing() bool {
	t, _ := o.Shown()
	s := &o.Collection.Summary
	if t == TypeHash && s.Deadlines.Count == s.Counts[t] && s.Counts[t] < s.Len() { // its fields may end before the rest
		return true
	}
	return t.IsCollection() && (o.Outlives() || o.IsLateConversion(t))
}

// Edited returns the type that a sibling of kind Edit has changed, and TypeNone for other siblings.
func (s *Sibling) Edited() Type {
	if s.Kind != Edit || len(s.Value) != 1 || !Type(s.Value[0]).IsCollection() {
		return TypeNone
	}
	return Type(s.Value[0])
}

// Clear ends the deadline of the collection with the event dot, and removes the elements that seen
// covers. It takes constant time if seen covers the whole object.
func (r Rules) Clear(o *Object, dot Dot, seen *Context) {
	c := &o.Collection
	c.Used = true
	c.Cleared.Join(&Context{Floor: seen.Floor, Entries: seen.Entries})
	if dot.Compare(c.Expiry.Dot) > 0 {
		c.Expiry = r.NoDeadline(dot)
	}
	switch {
	case c.Clears(&o.Context):
		c.SetElements(nil)
	case !o.Paged():
		c.SetElements(mergeElements(c.Elements, nil, c))
	}
}

// MergeHeads is Merge without the elements of b. Those of a stay as they are, even if b has cleared
// some, unless b supersedes all of them.
func MergeHeads(dst, a, b *Object) {
	mergeSiblings(dst, a, b)
	c, other := &dst.Collection, &b.Collection
	c.set(&a.Collection)
	c.Used, c.Extended = c.Used || other.Used, c.Extended || other.Extended
	c.Trimmed.Join(&other.Trimmed)
	c.Acked.Join(&other.Acked)
	c.Cleared.Join(&other.Cleared)
	c.Replaced = max(c.Replaced, other.Replaced)
	if other.Expiry.Compare(c.Expiry.Dot) > 0 {
		c.Expiry = other.Expiry
	}
	if c.Supersedes(a) {
		c.SetElements(nil)
	}
}

// mergeCollections is Merge for objects of which at least one has a collection.
func mergeCollections(dst, a, b *Object) {
	MergeHeads(dst, a, b)
	c, more := &dst.Collection, b.Collection.Elements
	if c.Supersedes(b) {
		more = nil
	}
	if c.Elements = mergeElements(c.Elements, more, c); !dst.Paged() {
		c.Summary = c.Elements.Summary()
	}
}

// coversCollection reports whether merging p would leave the living elements of o and its deadline
// unchanged. It returns false where only pages could tell.
func (o *Object) coversCollection(p *Object) bool {
	c, d := &o.Collection, &p.Collection
	switch {
	case !c.Used || !c.Cleared.CoversAll(&d.Cleared) || c.Expiry.Compare(d.Expiry.Dot) < 0:
		return false
	case d.Extended && !c.Extended, !c.Trimmed.CoversAll(&d.Trimmed), !c.Acked.CoversAll(&d.Acked):
		return false
	case c.Supersedes(p):
		return true
	case p.Paged() && len(d.Elements) > 0:
		return false
	case o.Paged() || p.Paged():
		return c.Summary.Living == d.Summary.Living || d.Summary.Digest == 0
	}
	return bytes.Equal(c.Elements, d.Elements) || mergeElements(c.Elements, d.Elements, c).Summary().Living == c.Summary.Living
}
