package vclock

import (
	"bytes"
	"cmp"

	"kvstore/storage/pieces"
)

// Kind is the kind of data that a sibling carries.
type Kind uint8

// The kinds of siblings.
const (
	String    Kind = iota + 1 // Value
	Counter                   // Delta and Value: the sum of one node's increments; see fractions.go
	Tombstone                 // nothing: the key was deleted
	Edit                      // Value: one byte, the Type of the collection that the event changed
)

func (k Kind) hasValue() bool { return k == String || k == Edit }

// String returns the kind's name.
func (k Kind) String() string {
	switch k {
	case String:
		return "string"
	case Counter:
		return "counter"
	case Tombstone:
		return "tombstone"
	case Edit:
		return "edit"
	}
	return "unknown"
}

// Sibling is one of several concurrent values.
type Sibling struct {
	Dot
	Kind     Kind
	Outdated bool  // a renewal whose value a concurrent write has replaced
	Deadline int64 // expiry in Unix milliseconds, 0 for never
	Value    []byte
	Delta    int64
	Notes
}

// comparePayload orders the payloads of two siblings. Siblings with the same dot have the same
// payload, unless a replica is faulty, or Spend or Renew has changed it. Then all replicas choose the same one.
func (s *Sibling) comparePayload(t *Sibling) int {
	return cmp.Or(
		cmp.Compare(s.Kind, t.Kind),
		s.Timer.Compare(t.Timer),
		cmp.Compare(s.Deadline, t.Deadline),
		cmp.Compare(s.Delta, t.Delta),
		bytes.Compare(s.Value, t.Value),
		s.Notes.compare(&t.Notes),
	)
}

// lacksChangeOf reports whether t, which has the same dot, has changed since it was equal to s.
func (s *Sibling) lacksChangeOf(t *Sibling) bool {
	return s.Notes.compare(&t.Notes) < 0 || t.Outdated && !s.Outdated
}

// Object is everything that a replica stores for one key: a dotted version vector set. The zero
// Object is a key that was never written. An Object is not safe for concurrent use. It can be
// reused.
type Object struct {
	// Context covers the dots of all siblings, and those of replaced ones.
	Context Context
	// Siblings are sorted by dot, so the last is the newest.
	Siblings []Sibling
	// Collection has the elements. Context covers their dots too.
	Collection Collection
	// Strict is zero in the default mode.
	Strict
	// Omitted is zero except in an outline; see DecodeOutline.
	Omitted int
}

// Reset empties o and keeps its memory.
func (o *Object) Reset() {
	o.Context.Reset()
	o.Strict, o.Omitted = Strict{}, 0
	clear(o.Siblings) // releases the values
	o.Siblings = o.Siblings[:0]
	if o.Collection.Used {
		o.Collection.reset()
	}
}

// Set makes o a copy of p that shares the values of p.
func (o *Object) Set(p *Object) {
	o.Context.Set(&p.Context)
	o.Strict, o.Omitted = p.Strict, p.Omitted
	o.Siblings = append(o.Siblings[:0], p.Siblings...)
	if o.Collection.Used || p.Collection.Used {
		o.Collection.set(&p.Collection)
	}
}

// Clone returns a copy of o that shares no memory with it.
func (o *Object) Clone() *Object {
	c := new(Object)
	c.Set(o)
	for i := range c.Siblings {
		c.Siblings[i].Value = pieces.Clone(c.Siblings[i].Value)
	}
	c.Collection.Tree, c.Collection.Elements = bytes.Clone(c.Collection.Tree), bytes.Clone(c.Collection.Elements)
	return c
}

// Empty reports whether o is a key that was never written.
func (o *Object) Empty() bool { return len(o.Siblings) == 0 && o.Context.Empty() }

// Newest returns the last sibling in last-writer order, or nil if there is none.
func (o *Object) Newest() *Sibling {
	if len(o.Siblings) == 0 {
		return nil
	}
	return &o.Siblings[len(o.Siblings)-1]
}

// NewestDot returns the dot of the newest sibling, or the zero dot if there is none.
func (o *Object) NewestDot() Dot {
	if s := o.Newest(); s != nil {
		return s.Dot
	}
	return Dot{}
}

// Has reports whether d is the dot of one of o's siblings.
func (o *Object) Has(d Dot) bool {
	_, found := o.find(d)
	return found
}

// Covers reports whether merging p into o would leave o unchanged.
func (o *Object) Covers(p *Object) bool {
	if o.Term|p.Term != 0 {
		return !p.Follows(o)
	}
	return o.CoversSiblings(p) && (!p.Collection.Used || o.coversCollection(p))
}

// CoversSiblings is Covers without regard to collections.
func (o *Object) CoversSiblings(p *Object) bool {
	if !o.Context.CoversAll(&p.Context) {
		return false
	}
	for i := range o.Siblings {
		if d := o.Siblings[i].Dot; p.Context.Covers(d) && !p.Has(d) {
			return false
		}
	}
	for i := range p.Siblings {
		if s := &p.Siblings[i]; s.Past != nil || s.Timer.Time > s.Time || s.Outdated {
			if j, found := o.find(s.Dot); found && o.Siblings[j].lacksChangeOf(s) {
				return false
			}
		}
	}
	return true
}

// Compare returns the causal order of o and p: After when o covers p and p does not cover o, and so
// on.
func (o *Object) Compare(p *Object) Order { return orderOf(o.Covers(p), p.Covers(o)) }

// find returns the index of the sibling with dot d, or the index at which to insert it.
func (o *Object) find(d Dot) (index int, found bool) {
	for i := range o.Siblings {
		if c := o.Siblings[i].Dot.Compare(d); c >= 0 {
			return i, c == 0
		}
	}
	return len(o.Siblings), false
}
