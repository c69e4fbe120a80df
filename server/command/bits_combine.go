package command

import (
	"crypto/subtle"
	"encoding/binary"
	"maps"
	"slices"

	"kvstore/cluster/op"
	"kvstore/cluster/types/collection"
	"kvstore/storage/budget"
)

const textBitOpTooLarge = "ERR BITOP works on at most 120 MiB, not counting the KiB that are all zeros"

// sparseBits is a string without its chunks of zeros.
type sparseBits struct {
	size   int
	chunks map[int][]byte // by offset; each has collection.ChunkSize bytes
}

func (s *sparseBits) isTooLarge() bool {
	return len(s.chunks)*collection.ChunkSize > collection.MaxChunked
}

// opPackBits replies with a plus, the length of a string in 8 bytes, and its packed chunks that are not zero.
var opPackBits = &op.Op{Name: "bits-pack", Type: op.String, WrongType: replyWrongType, Run: func(c *op.Call) {
	t, p, chunks := textOf(c), packed{byte(op.Chunks)}, 0
	if t.chunks != nil {
		c.ReserveReply(min(t.chunks.Bytes(), collection.MaxChunked))
	} else {
		c.ReserveReply(min(t.size, collection.MaxChunked))
	}
	for at, piece := range t.pieces(0, t.size) {
		for data := range slices.Chunk(piece, collection.ChunkSize) {
			if !collection.IsZero(data) {
				p, chunks = p.add(collection.NewChunk(at, data)), chunks+1
			}
			if at += collection.ChunkSize; chunks*collection.ChunkSize > collection.MaxChunked {
				replyError(c, textBitOpTooLarge)
				return
			}
		}
	}
	c.Out = append(binary.BigEndian.AppendUint64(append(c.Out, '+'), uint64(t.size)), p...)
}}

func (c *keysCall) sparseBits(key []byte) sparseBits {
	s := sparseBits{chunks: map[int][]byte{}}
	if reply := c.do(opPackBits, key); len(reply) > 1+8 {
		s.size = int(binary.BigEndian.Uint64(reply[1:]))
		for e := range packed(reply[1+8:]).all() {
			at, data := e.Chunk()
			if s.chunks[at] = data; len(data) < collection.ChunkSize {
				s.chunks[at] = slices.Concat(data, make([]byte, collection.ChunkSize-len(data)))
			}
		}
	}
	return s
}

// The operations of BITOP, in the order of their keywords.
const (
	bitAnd = iota
	bitOr
	bitXor
	bitNot
	bitDiff  // in the first key, and in no other
	bitDiff1 // in another key, and not in the first
	bitAndOr // in the first key, and in another
	bitOne   // in exactly one key
)

// combine applies AND, OR, XOR or DIFF. With OR and XOR it takes over the chunks of other.
func (s *sparseBits) combine(how int, other sparseBits) {
	if s.size = max(s.size, other.size); how == bitAnd {
		maps.DeleteFunc(s.chunks, func(at int, _ []byte) bool { return other.chunks[at] == nil })
	}
	for at, theirs := range other.chunks {
		switch own := s.chunks[at]; {
		case own == nil && (how == bitOr || how == bitXor):
			s.chunks[at] = theirs
		case how == bitXor:
			subtle.XORBytes(own, own, theirs)
		case how == bitDiff:
			for i := range own {
				own[i] &^= theirs[i]
			}
		case how == bitOr:
			for i := range own {
				own[i] |= theirs[i]
			}
		default:
			for i := range own {
				own[i] &= theirs[i]
			}
		}
	}
}

// invert applies NOT. It gives up once the result is too large.
func (s *sparseBits) invert() {
	for at := 0; at < s.size && !s.isTooLarge(); at += collection.ChunkSize {
		if s.chunks[at] == nil {
			s.chunks[at] = make([]byte, collection.ChunkSize)
		}
		for i, b := range s.chunks[at] {
			s.chunks[at][i] = ^b
		}
	}
}

// pack returns the chunks that are not zero, and the last one.
func (s *sparseBits) pack() packed {
	p, last := packed{byte(op.Chunks)}, (s.size-1)/collection.ChunkSize*collection.ChunkSize
	for _, at := range slices.Sorted(maps.Keys(s.chunks)) {
		if at < last && !collection.IsZero(s.chunks[at]) {
			p = p.add(collection.NewChunk(at, s.chunks[at]))
		}
	}
	end := make([]byte, s.size-last)
	copy(end, s.chunks[last])
	return p.add(collection.NewChunk(last, end))
}

// opStoreBits replaces the key by the packed chunks in Args[0].
var opStoreBits = &op.Op{Name: "bits-store", Write: true, Run: func(c *op.Call) {
	packed(c.Args[0]).replace(c)
	c.Notify(op.EventString, "set")
}}

// combineBits returns the result of any operation but NOT.
func (c *keysCall) combineBits(how int, keys [][]byte) sparseBits {
	if how >= bitDiff && how <= bitAndOr {
		return c.compareBits(how, keys)
	}
	result, repeated := c.sparseBits(keys[0]), sparseBits{chunks: map[int][]byte{}}
	for _, key := range keys[1:] {
		if how == bitOne {
			both := c.sparseBits(key)
			both.combine(bitAnd, result)
			repeated.combine(bitOr, both)
			result.combine(bitOr, c.sparseBits(key))
		} else {
			result.combine(how, c.sparseBits(key))
		}
		c.require(!result.isTooLarge(), textBitOpTooLarge)
	}
	result.combine(bitDiff, repeated)
	return result
}

// compareBits combines the first key with the OR of the others.
func (c *keysCall) compareBits(how int, keys [][]byte) sparseBits {
	if !c.require(len(keys) > 1, "ERR BITOP "+upper(string(c.Args[1]))+" must be called with at least two source keys.") {
		return sparseBits{}
	}
	first, others := c.sparseBits(keys[0]), c.combineBits(bitOr, keys[1:])
	switch how {
	case bitDiff1:
		first, others, how = others, first, bitDiff
	case bitAndOr:
		how = bitAnd
	}
	first.combine(how, others)
	return first
}

func runBitOp(c *keysCall) {
	const inline = 256 << 10 // bytes that take well under a millisecond
	how := keywordIndex(c.Args[1], "and", "or", "xor", "not", "diff", "diff1", "andor", "one")
	c.syntax(how >= 0)
	c.require(how != bitNot || len(c.Args) == 4, "ERR BITOP NOT must be called with a single source key.")
	result := c.combineBits(how, c.Args[3:])
	if how == bitNot && (result.size <= inline || c.succeeds(c.ctx.Tx.Detach()) && c.succeeds(budget.Await(c.ctx.Tx.Context(), 3*min(result.size, collection.MaxChunked)))) {
		result.invert()
	}
	if c.require(!result.isTooLarge(), textBitOpTooLarge); result.size == 0 {
		c.command("del", c.Args[2])
	} else if !c.failed() {
		c.do(opStoreBits, c.Args[2], result.pack())
	}
	if !c.failed() {
		c.number(result.size)
	}
}
