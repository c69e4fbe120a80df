package command

import (
	"encoding/binary"
	"math/bits"
)

// bitmap is a string as a sequence of bits. Bit 0 is the highest bit of the first byte.
type bitmap []byte

// read returns width bits as a number, the first bit highest. Bits beyond the end are 0.
func (b bitmap) read(at int64, width int) (n uint64) {
	for i := at; i < at+int64(width); i++ {
		if n <<= 1; i/8 < int64(len(b)) {
			n |= uint64(b[i/8] >> (7 - i%8) & 1)
		}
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

// span returns the bits of the units from start to end, as a range that excludes to. Negative positions
// count from the end, and none lies before the first unit.
func (b bitmap) span(start, end, unit int64) (from, to int64) {
	units := 8 * int64(len(b)) / unit
	if start < 0 {
		start = max(start+units, 0)
	}
	if end < 0 {
		end = max(end+units, 0)
	}
	return min(start, units) * unit, (min(end, units-1) + 1) * unit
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
