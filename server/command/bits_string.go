package command

import (
	"encoding/binary"
	"iter"
	"math/bits"

	"kvstore/cluster/op"
	"kvstore/cluster/types/collection"
)

// bitText is the string of a key as a sequence of bits.
type bitText struct {
	text
	changed bool
}

// window returns a copy of the bytes that have some bits, at most 64. Bytes beyond the end are 0.
func (b *bitText) window(at int64, width int) bitmap {
	w := make(bitmap, (int(at%8)+width+7)/8)
	b.read(int(at/8), w)
	return w
}

// get returns width bits as a number, the first bit highest.
func (b *bitText) get(at int64, width int) uint64 { return b.window(at, width).read(at%8, width) }

// set stores the lowest width bits of n, unless the string has them already.
func (b *bitText) set(at int64, width int, n uint64, by collection.Origin) {
	w := b.window(at, width)
	old := w.read(at%8, width)
	if w.write(at%8, width, n); w.read(at%8, width) != old || int(at/8)+len(w) > b.size {
		b.chunk(len(w))
		b.write(int(at/8), w, by)
		b.changed = true
	}
}

func (b *bitText) notify() {
	if b.changed {
		b.c.Notify(op.EventString, "setbit")
	}
}

// span returns the bits of the units from start to end, as a range that excludes to. Negative positions
// count from the end, and none lies before the first unit.
func (b *bitText) span(start, end, unit int64) (from, to int64) {
	units := 8 * int64(b.size) / unit
	if start < 0 {
		start = max(start+units, 0)
	}
	if end < 0 {
		end = max(end+units, 0)
	}
	return min(start, units) * unit, (min(end, units-1) + 1) * unit
}

// within iterates over the pieces that have the bits of a range, each with the position of its first bit.
func (b *bitText) within(from, to int64) iter.Seq2[int64, bitmap] {
	return func(yield func(int64, bitmap) bool) {
		for at, piece := range b.pieces(int(from/8), int((to+7)/8)) {
			if !yield(8*int64(at), piece) {
				return
			}
		}
	}
}

// count returns the number of ones in a range.
func (b *bitText) count(from, to int64) (n int64) {
	for start, piece := range b.within(from, to) {
		n += piece.count(max(from-start, 0), min(to-start, piece.bits()))
	}
	return n
}

// find returns the first position of a bit in a range, or to.
func (b *bitText) find(bit uint64, from, to int64) int64 {
	for start, piece := range b.within(from, to) {
		if bit == 0 && start > from {
			break
		}
		end := min(to-start, piece.bits())
		if at := piece.find(bit, max(from-start, 0), end); at < end {
			return start + at
		}
		from = start + end
	}
	if bit == 0 {
		return min(from, to)
	}
	return to
}

// bitmap is bytes as a sequence of bits. Bit 0 is the highest bit of the first byte.
type bitmap []byte

func (b bitmap) bits() int64 { return 8 * int64(len(b)) }

// read returns width bits as a number, the first bit highest.
func (b bitmap) read(at int64, width int) (n uint64) {
	for i := at; i < at+int64(width); i++ {
		n = n<<1 | uint64(b[i/8]>>(7-i%8)&1)
	}
	return n
}

// write stores the lowest width bits of n. The string must be long enough.
func (b bitmap) write(at int64, width int, n uint64) {
	for i := at + int64(width) - 1; i >= at; i, n = i-1, n>>1 {
		shift := 7 - i%8
		b[i/8] = b[i/8]&^(1<<shift) | byte(n&1)<<shift
	}
}

// word returns the next bits of a range that is not empty, and their number: 64 where that is quick, else 1.
func (b bitmap) word(from, to int64) (word uint64, width int64) {
	if from%8 == 0 && to-from >= 64 {
		return binary.BigEndian.Uint64(b[from/8:]), 64
	}
	return uint64(b[from/8] >> (7 - from%8) & 1), 1
}

// count returns the number of ones in a range.
func (b bitmap) count(from, to int64) (n int64) {
	for from < to {
		word, width := b.word(from, to)
		n, from = n+int64(bits.OnesCount64(word)), from+width
	}
	return n
}

// find returns the first position of a bit in a range, or to.
func (b bitmap) find(bit uint64, from, to int64) int64 {
	for from < to {
		word, width := b.word(from, to)
		if bit == 0 {
			word = ^word
		}
		if word <<= 64 - width; word != 0 {
			return from + int64(bits.LeadingZeros64(word))
		}
		from += width
	}
	return to
}
