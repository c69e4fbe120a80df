package collection

import (
	"bytes"
	"encoding/binary"
	"slices"

	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

// The key of an item is its position, which never changes and is never used again:
//
//	key   type 1 | step...
//	step  2^63 plus or minus the time of the event 8 | lower half of its incarnation 4
//
// An event is later than all that the list has seen. So a step with plus sorts after all others, and
// a step with minus before them. A push has one step. An insertion follows some steps of a neighbour.
const (
	stepSize = 8 + 4
	// maxPosition bounds a key. Only insertions between the two latest insertions make keys longer.
	maxPosition = 1 + 1024*stepSize
)

// position returns prefix and a step. The result is valid until the next call.
func (c *Copy) position(prefix []byte, dot vclock.Dot, left bool) []byte {
	at := signBit + uint64(dot.Time)
	if left {
		at = signBit - uint64(dot.Time)
	}
	c.key = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(append(c.key[:0], prefix...), at), uint32(dot.Node))
	return c.key
}

// item returns the key of an item that exists, and its object, which is valid until the next change.
func (c *Copy) item(i int) (key, object []byte) {
	c.walkFrom(&c.elements, c.countBefore(vclock.TypeList)+i, walk{left: 1}, func(k, o []byte) bool {
		key, object = c.keep(k), o
		return false
	})
	return key, object
}

// Push adds an item at an end of a list.
func (c *Copy) Push(left bool, value []byte) {
	c.beginEdit()
	dot := c.nextDot()
	c.write(c.position([]byte{byte(vclock.TypeList)}, dot, left), nil, dot, vclock.Sibling{Kind: vclock.String, Value: value})
}

// Set replaces the value of an item that exists.
func (c *Copy) Set(i int, value []byte) {
	c.beginEdit()
	key, held := c.item(i)
	c.write(key, held, c.nextDot(), vclock.Sibling{Kind: vclock.String, Value: value})
}

// Insert adds an item that gets the index i. It returns false if there is no position left between
// its neighbours.
func (c *Copy) Insert(i int, value []byte) bool {
	if i == 0 || i == c.Len() {
		c.Push(i == 0, value)
		return true
	}
	before, _ := c.item(i - 1)
	after, _ := c.item(i)
	dot := c.nextDot()
	key := c.between(before, after, dot)
	if len(key) > maxPosition {
		return false
	}
	c.beginEdit()
	return c.write(key, nil, dot, vclock.Sibling{Kind: vclock.String, Value: value})
}

// between returns the shortest new position between two others.
func (c *Copy) between(before, after []byte, dot vclock.Dot) []byte {
	for n := 1 + stepSize; n <= len(before); n += stepSize {
		if !bytes.HasPrefix(after, before[:n]) {
			return c.position(before[:n], dot, false)
		}
	}
	return c.position(before, dot, true)
}

// removeItems removes items from the older end of a range, where they may need no tombstones.
func (c *Copy) removeItems(from, n int) {
	backward := n > 1 && c.At(from).Written > c.At(from+n-1).Written
	for items := vclock.Elements(nil); n > fewEdits; {
		var taken int
		if items, taken = c.outerItems(items[:0], from, n, backward); !c.clearItems(items) {
			c.eachInBulk(items, c.remove)
		}
		n -= taken
	}
	for ; n > 0; n-- {
		if backward {
			c.remove(c.item(from + n - 1))
		} else {
			c.remove(c.item(from))
		}
	}
}

// outerItems appends some of n items from an index on to dst: the first ones, or the last ones.
func (c *Copy) outerItems(dst vclock.Elements, from, n int, last bool) (items vclock.Elements, taken int) {
	c.walkFrom(&c.elements, c.countBefore(vclock.TypeList)+from, walk{left: n, reverse: last}, func(key, object []byte) bool {
		dst, taken = dst.Append(key, object), taken+1
		return len(dst) < PartSize
	})
	return dst, taken
}

// clearItems removes items by the cleared context, and reports whether that is right; see mayClear. They have to be
// older than all other elements, and this copy must have held all earlier values of their incarnations.
func (c *Copy) clearItems(items vclock.Elements) bool {
	c.beginEdit()
	h := &c.object.Collection
	var latest vclock.Context
	var oldest hlc.Timestamp
	for rest := items; len(rest) > 0; {
		var object []byte
		_, object, rest = rest.Cut()
		dot, _, isPlain := vclock.PeekString(object)
		if !isPlain {
			return false
		}
		latest.Add(dot)
		oldest = vclock.Earlier(oldest, dot.Time)
	}
	if oldest != c.elements.oldest || oldest < h.Replaced || c.env.Writer.Alone() {
		return false
	}
	if slices.ContainsFunc(latest.Entries, func(dot vclock.Dot) bool { return !c.IsComplete(dot) || !hasRoomFor(&h.Cleared, dot) }) {
		return false
	}
	c.eachInBulk(items, func(key, _ []byte) { c.store(key, nil) }) // only then the weights tell of the others
	if next := c.elements.oldest; next != 0 && next <= latest.Newest() {
		return false
	}
	h.Cleared.Join(&latest)
	return true
}
