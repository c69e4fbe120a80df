package collection

import (
	"encoding/binary"
	"iter"
	"slices"

	"kvstore/cluster/vclock"
)

// The elements of a chunked string are
//
//	key    type 1 | index 4
//	value  origin 1 | up to ChunkSize bytes
//
// Bytes in no chunk are zeros, and the last chunk gives the length. As an Element, a chunk has its index as
// its name.
const ChunkSize = 1024

// Origin says what has written a chunk last, and so how it joins with concurrent versions.
type Origin byte

// The origins. The numbers are stored.
const (
	// Copied is a chunk of a string that was plain. Both sides of a partition may convert the same string,
	// so it yields to any other version.
	Copied Origin = iota
	// Bits joins with other such versions by OR.
	Bits
	// Bytes never joins: the OR of two counters is a number that nobody wrote. The latest version holds.
	Bytes
)

// MaxChunked bounds the bytes that one edit puts into chunks. It leaves room in MaxEdit for their versions.
const MaxChunked = MaxEdit / 16 * 15

func (c *Copy) chunkKey(index int) []byte {
	c.key = binary.BigEndian.AppendUint32(append(c.key[:0], byte(vclock.TypeChunks)), uint32(index))
	return c.key
}

// chunk returns the value of a living chunk. It is valid until the next change.
func (c *Copy) chunk(object []byte) []byte {
	if _, value, plain := vclock.PeekString(object); plain && len(value) > 0 {
		return value
	}
	var latest, union []byte
	onlyBits := true
	for _, s := range c.values(object).Siblings {
		if len(s.Value) == 0 {
			abort(ErrPage)
		}
		origin := Origin(s.Value[0])
		if origin != Copied || latest == nil || Origin(latest[0]) == Copied {
			latest = s.Value
		}
		if onlyBits = onlyBits && origin != Bytes; origin == Bits {
			union = append(union, make([]byte, max(len(s.Value)-len(union), 0))...)
			for i, b := range s.Value {
				union[i] |= b
			}
		}
	}
	if onlyBits && union != nil {
		return union
	}
	return latest
}

func chunkStart(key []byte) int { return int(binary.BigEndian.Uint32(key[len(key)-4:])) * ChunkSize }

// TextLen returns the length of a chunked string.
func (c *Copy) TextLen() (n int) {
	if c.Len() > 0 {
		c.walkFrom(&c.elements, c.countBefore(c.kind)+c.Len()-1, walk{left: 1}, func(key, object []byte) bool {
			n = chunkStart(key) + len(c.chunk(object)) - 1
			return false
		})
	}
	return n
}

// Pieces iterates over the stored bytes of a chunked string from one offset up to another, each piece with its
// offset. The loop must neither edit the string nor keep a piece.
func (c *Copy) Pieces(from, to int) iter.Seq2[int, []byte] {
	return func(yield func(int, []byte) bool) {
		if c.Len() == 0 || from >= to {
			return
		}
		first := slices.Clone(c.chunkKey(from / ChunkSize))
		last := (to - 1) / ChunkSize * ChunkSize
		c.search(&c.elements, first, nil, func(key, object []byte) bool {
			if vclock.Type(key[0]) != vclock.TypeChunks || chunkStart(key) > last {
				return false
			}
			start := chunkStart(key)
			if lives(object) {
				data := c.chunk(object)[1:]
				if skip, end := max(from-start, 0), min(to-start, len(data)); skip < end && !yield(start+skip, data[skip:end]) {
					return false
				}
			}
			return start < last // the next leaf is not needed
		})
	}
}

// Payer is a source of pages that bounds the work of one attempt.
type Payer interface {
	// Pay returns an error if the attempt must not produce so many further bytes.
	Pay(bytes int) error
}

// Pay ends the attempt unless it may produce so many bytes.
func (g *pager) Pay(bytes int) {
	if p, ok := g.source.(Payer); ok {
		Require(p.Pay(bytes))
	}
}

// AppendText appends the bytes of a chunked string from one offset up to another.
func (c *Copy) AppendText(dst []byte, from, to int) []byte {
	c.Pay(to - from) // a few chunks can stand for 512 MiB of zeros
	start := len(dst) - from
	dst = append(dst, make([]byte, to-from)...)
	for at, piece := range c.Pieces(from, to) {
		copy(dst[start+at:], piece)
	}
	return dst
}

// HasRoom reports whether the present edit may write so many more bytes of a chunked string.
func (c *Copy) HasRoom(bytes int) bool { return len(c.log)+bytes <= MaxChunked }

// WriteText overwrites bytes of a chunked string, and extends it as needed. It stores no new chunk of zeros,
// except the last one.
func (c *Copy) WriteText(at int, part []byte, by Origin) {
	c.beginEdit()
	c.log = slices.Grow(c.log, len(part)+len(part)/32)
	var room [1 + ChunkSize]byte
	for len(part) > 0 {
		offset := at % ChunkSize
		n := min(len(part), ChunkSize-offset)
		key := c.chunkKey(at / ChunkSize)
		if held := c.find(&c.elements, key); n == len(part) || lives(held) || !IsZero(part[:n]) {
			size := 0
			if clear(room[:]); lives(held) {
				size = copy(room[:], c.chunk(held))
			}
			room[0] = byte(by)
			as := assigns
			if size > 0 && clearsBits(room[1+offset:], part[:n]) {
				as = resets
			}
			size = max(size, 1+offset+copy(room[1+offset:], part[:n]))
			c.chunkValue = append(c.chunkValue[:0], room[:size]...)
			c.writeAs(as, key, held, c.nextDot(), vclock.Sibling{Kind: vclock.String, Value: c.chunkValue})
		}
		at, part = at+n, part[n:]
	}
}

// Chunk returns the bytes of a chunk that Range has yielded, and their offset in the string.
func (e Element) Chunk() (at int, data []byte) { return chunkStart(e.Name), e.Value[1:] }

// NewChunk returns the element for at most ChunkSize bytes at a multiple of that size.
func NewChunk(at int, data []byte) Element {
	return Element{Name: binary.BigEndian.AppendUint32(nil, uint32(at/ChunkSize)), Value: append([]byte{byte(Bytes)}, data...)}
}

// IsZero reports whether all bytes are 0.
func IsZero(b []byte) bool { return !slices.ContainsFunc(b, func(x byte) bool { return x != 0 }) }
