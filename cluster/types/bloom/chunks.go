package bloom

import (
	"cmp"
	"encoding/binary"
	"slices"

	"kvstore/cluster/types/collection"
)

const (
	chunkSize = 128
	// maxChanged bounds the chunks that wait to be written.
	maxChanged = 8192
	// fewChanged are searched without an index. They suffice for one item at the usual rates.
	fewChanged = 16
)

// chunkID is the key of a chunk.
type chunkID uint64

type chunk struct {
	id   chunkID
	bits [chunkSize]byte
}

// chunks reads and changes the chunks of a filter. Changes wait in memory, so that many items write a chunk once.
type chunks struct {
	col     *collection.Copy
	changed []chunk
	index   map[chunkID]int // of those beyond fewChanged
}

func (c *chunks) key(id chunkID) []byte {
	return binary.BigEndian.AppendUint64(c.col.Scratch(), uint64(id))
}

func (c *chunks) findChanged(id chunkID) []byte {
	for i := range min(len(c.changed), fewChanged) {
		if c.changed[i].id == id {
			return c.changed[i].bits[:]
		}
	}
	if i, found := c.index[id]; found {
		return c.changed[i].bits[:]
	}
	return nil
}

// read returns a chunk, or nil for one of zeros. It is valid until the next call of a method.
func (c *chunks) read(id chunkID) []byte {
	if bits := c.findChanged(id); bits != nil {
		return bits
	}
	return c.col.BitsAt(c.key(id))
}

func (c *chunks) isSet(id chunkID, at int, mask byte) bool {
	bits := c.read(id)
	return at < len(bits) && bits[at]&mask != 0
}

// edit returns a chunk that will be written, for setting bits. It is valid until the next call of a method.
func (c *chunks) edit(id chunkID) []byte {
	if bits := c.findChanged(id); bits != nil {
		return bits
	}
	switch n := len(c.changed); {
	case n == 0:
		c.changed = slices.Grow(c.changed, fewChanged/2)
	case n == maxChanged:
		c.write()
	case n == fewChanged:
		c.index = map[chunkID]int{id: n}
	case n > fewChanged:
		c.index[id] = n
	}
	c.changed = append(c.changed, chunk{id: id})
	bits := c.changed[len(c.changed)-1].bits[:]
	copy(bits, c.col.BitsAt(c.key(id)))
	return bits
}

// write stores the changes.
func (c *chunks) write() {
	slices.SortFunc(c.changed, func(a, b chunk) int { return cmp.Compare(a.id, b.id) })
	for i := range c.changed {
		c.col.BeginBulk()
		c.col.WriteBits(c.key(c.changed[i].id), c.changed[i].bits[:])
	}
	c.col.EndBulk()
	c.changed, c.index = c.changed[:0], nil
}
