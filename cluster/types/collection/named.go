package collection

import (
	"encoding/binary"
	"iter"
	"math"
	"slices"
	"strconv"

	"github.com/cespare/xxhash/v2"

	"kvstore/cluster/vclock"
)

// The key of a field or member is
//
//	type 1 | upper half of the xxhash64 of the name 4 | name
//
// The hash keeps the keys in upper pages short, and is a cursor that is valid on every node.
const nameStart = 1 + 4

func nameOf(key []byte) []byte { return key[min(nameStart, len(key)):] }

// InStoredOrder yields fields or members in the order of their keys, in which many are added much faster.
// A few stay as they are, because a small hash shows the order in which its fields were set.
func InStoredOrder(elements []Element) iter.Seq[Element] {
	if len(elements) <= orderedFields {
		return slices.Values(elements)
	}
	return func(yield func(Element) bool) {
		order := make([]uint64, len(elements))
		for i, e := range elements {
			order[i] = xxhash.Sum64(e.Name)&^math.MaxUint32 | uint64(i)
		}
		slices.Sort(order)
		for _, at := range order {
			if !yield(elements[uint32(at)]) {
				return
			}
		}
	}
}

// Stored is Range in the order of the keys, whatever the type and the size. It includes expired fields.
func (c *Copy) Stored(from, n int) iter.Seq[Element] {
	return func(yield func(Element) bool) {
		if w := (walk{left: min(n, c.summary.Counts[c.kind]-from), lend: true}); w.left > 0 && !c.fresh {
			c.walkFrom(&c.elements, c.countBefore(c.kind)+from, w, func(key, object []byte) bool { return yield(c.element(key, object)) })
		}
	}
}

// lookUp returns the key of a name and its element, which is nil if there is none. Both are valid
// until the next call or change.
func (c *Copy) lookUp(name []byte) (key, object []byte) {
	if key = c.keyOf(name); c.fresh {
		return key, nil
	}
	return key, c.find(&c.elements, key)
}

// keyOf returns the key of a name, which is valid until the next call.
func (c *Copy) keyOf(name []byte) []byte {
	c.key = binary.BigEndian.AppendUint32(append(c.key[:0], byte(c.kind)), uint32(xxhash.Sum64(name)>>32))
	c.key = append(c.key, name...)
	return c.key
}

// Get returns the value of a field, and whether the field or member exists.
func (c *Copy) Get(name []byte) (value []byte, ok bool) {
	key, object := c.lookUp(name)
	if !c.shows(object) {
		return nil, false
	}
	return c.keep(c.element(key, object).Value), true
}

// Put sets a field, or adds a member with a nil value. It reports whether the name is new. A member
// that exists is written again, so that it survives a concurrent removal.
func (c *Copy) Put(name, value []byte) (added bool) { return c.PutUntil(name, value, 0) }

// PutUntil is Put for a field with a deadline, or with 0 for none.
func (c *Copy) PutUntil(name, value []byte, deadline int64) (added bool) {
	c.beginEdit()
	key, held := c.lookUp(name)
	added = !c.shows(held)
	c.write(key, held, c.nextDot(), vclock.Sibling{Kind: vclock.String, Value: value, Deadline: deadline})
	return added
}

// Alter is Put for a command that leaves the field's deadline as it is.
func (c *Copy) Alter(name, value []byte) {
	c.beginEdit()
	deadline, _ := c.Deadline(name)
	key, held := c.lookUp(name)
	c.writeAs(alters, key, held, c.nextDot(), vclock.Sibling{Kind: vclock.String, Value: value, Deadline: deadline})
}

// Add increments a field as a counter, so that concurrent increments all count. The field must be
// absent or an integer, and the sum must fit 64 bits. It keeps its deadline.
func (c *Copy) Add(name []byte, delta int64) {
	if !c.increment(name, delta, nil) {
		value, _ := c.Get(name)
		n, _ := vclock.ParseInt(value)
		c.Alter(name, strconv.AppendInt(nil, n+delta, 10))
	}
}

// AddUpTo is Alter for the result of an increment by any number. Where it can, it adds the difference as a counter.
func (c *Copy) AddUpTo(name, sum []byte) {
	var from *vclock.Object
	if _, held := c.lookUp(name); c.shows(held) {
		from = c.values(held)
	}
	if step := RulesOf(c.env.Writer).StepTo(from, sum); step == nil || !c.increment(name, 0, step) {
		c.Alter(name, sum)
	}
}

// increment adds a whole number, and the text of any other. It returns false if the sum of this node's whole
// increments would overflow.
func (c *Copy) increment(name []byte, delta int64, fraction []byte) bool {
	c.beginEdit()
	key, held := c.lookUp(name)
	s := vclock.Sibling{Kind: vclock.Counter, Delta: delta, Value: fraction}
	if c.HasDeadlines() && c.shows(held) {
		s.Deadline = vclock.FieldDeadline(held)
	}
	return c.write(key, held, c.nextDot(), s)
}

// Remove removes a field or member, and reports whether it existed.
func (c *Copy) Remove(name []byte) bool {
	key, held := c.lookUp(name)
	if !c.shows(held) {
		return false
	}
	c.remove(key, held)
	return true
}
