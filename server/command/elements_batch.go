package command

import (
	"encoding/binary"
	"iter"
	"slices"

	"kvstore/cluster/op"
	"kvstore/cluster/types/collection"
)

// A command on several keys reads a collection in batches, so that it needs little memory.
const (
	// A batch ends at either size: a few milliseconds of work, and an ordinary message.
	batchElements = 1024
	batchBytes    = 128 << 10
)

// extent is the type and the size of a key.
type extent struct {
	kind          op.Type
	length, bytes int
}

// opExtent replies with the type (1 byte), and for a collection with a pair: its length and its bytes.
var opExtent = &op.Op{Name: "elements-extent", Run: func(c *op.Call) {
	if c.Out = append(c.Out, byte(c.Type())); c.Type().IsCollection() {
		col := c.Collection(c.Type())
		c.Out = appendIntPair(c.Out, col.Len(), col.Bytes())
	}
}}

func (c *keysCall) extent(key []byte) (e extent) {
	if b := c.do(opExtent, key); len(b) > 0 {
		e.kind = op.Type(b[0])
		e.length, e.bytes = parseIntPair(b[1:])
	}
	return e
}

// bytesOf estimates the bytes of n of the elements.
func (e extent) bytesOf(n int) int { return n * (e.bytes / max(e.length, 1)) }

func appendIntPair(dst []byte, a, b int) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(dst, uint64(a)), uint64(b))
}

func parseIntPair(pair []byte) (a, b int) {
	if len(pair) < 16 {
		return 0, 0
	}
	return int(binary.BigEndian.Uint64(pair)), int(binary.BigEndian.Uint64(pair[8:]))
}

// opPackBatch replies with a packed batch. Args[0] is a pair: the first index, and the greatest number
// of elements. The last argument names the item of a stream that precedes the batch.
var opPackBatch = &op.Op{Name: "elements-batch", Run: packBatch}

func packBatch(c *op.Call) {
	kind := copiedType(c)
	if !kind.IsCollection() {
		return
	}
	from, n := parseIntPair(c.Args[0])
	col := c.Collection(kind)
	col.SetTime(0) // a field that expires between two batches must not shift the others
	c.Out = fillBatch(packedFor(kind, col), copied(kind, col, from, min(n, batchElements), c.Args[len(c.Args)-1]))
}

// fillBatch adds elements until the batch has batchBytes.
func fillBatch(p packed, elements iter.Seq[collection.Element]) packed {
	for e := range elements {
		if p = p.add(e); len(p) >= batchBytes {
			break
		}
	}
	return p
}

// batches yields n elements of a key from an index on. The loop may change a batch, and keep its elements.
func (c *keysCall) batches(key []byte, from, n int) iter.Seq[[]collection.Element] {
	return func(yield func([]collection.Element) bool) {
		var batch []collection.Element
		for ; n > 0; from, n = from+len(batch), n-len(batch) {
			batch = slices.AppendSeq(batch[:0], packed(c.do(opPackBatch, key, appendIntPair(nil, from, n))).all())
			if len(batch) == 0 || !yield(batch) {
				return
			}
		}
	}
}
