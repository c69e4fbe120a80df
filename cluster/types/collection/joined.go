package collection

import (
	"bytes"

	"kvstore/cluster/vclock"
)

// This file has elements whose concurrent values join, for a type that makes its own keys: bits and counts.

// EachKey calls visit with the keys of the living elements from a key on that have a prefix, until it returns false.
// visit must neither edit the collection nor keep a key.
func (c *Copy) EachKey(from, prefix []byte, visit func(key []byte) bool) {
	if c.fresh {
		return
	}
	c.search(&c.elements, from, nil, func(key, object []byte) bool {
		return bytes.HasPrefix(key, prefix) && (!lives(object) || visit(key))
	})
}

// living returns the element with a key, or nil.
func (c *Copy) living(key []byte) []byte {
	if c.fresh {
		return nil
	}
	if object := c.find(&c.elements, key); lives(object) {
		return object
	}
	return nil
}

// BitsAt returns the OR of the values that WriteBits has given an element, or nil. It is valid until the next change.
func (c *Copy) BitsAt(key []byte) []byte {
	if object := c.living(key); object != nil {
		return c.chunk(object)[1:]
	}
	return nil
}

// WriteBits replaces the values of an element. The bits must include those of BitsAt.
func (c *Copy) WriteBits(key, bits []byte) {
	c.chunkValue = append(append(c.chunkValue[:0], byte(Bits)), bits...)
	c.Write(key, c.chunkValue)
}

// CountAt returns the sum of what AddCount has added to an element.
func (c *Copy) CountAt(key []byte) int64 {
	if object := c.living(key); object != nil {
		return c.values(object).Value(0, c.enc[:0]).Int
	}
	return 0
}

// AddCount adds to an element, so that concurrent additions all count. The sum must fit 64 bits.
func (c *Copy) AddCount(key []byte, n int64) {
	c.beginEdit()
	c.write(key, c.find(&c.elements, key), c.nextDot(), vclock.Sibling{Kind: vclock.Counter, Delta: n})
}
