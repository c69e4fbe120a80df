package sum

import (
	"encoding/binary"
	"errors"
	"math/bits"
)

const (
	// Shift is the number of bits by which a token is shifted right to get its leaf.
	Shift = 44
	// Count is the number of leaves.
	Count = 1 << 18
	// PageLeaves is the number of leaves in a page.
	PageLeaves = 1 << pageBits
	// Pages is the number of pages.
	Pages = Count / PageLeaves

	pageBits = 10
)

// Leaves holds an XOR for each leaf. The zero value has only zero sums.
type Leaves struct {
	pages [Pages]*page
	// totals holds the XOR of all leaves of each page.
	totals [Pages]uint64
}

type page [PageLeaves]uint64

// Xor changes the sum of a leaf by delta.
func (l *Leaves) Xor(leaf uint32, delta uint64) {
	p := l.pages[leaf>>pageBits]
	if p == nil {
		p = l.grow(leaf >> pageBits)
	}
	p[leaf%PageLeaves] ^= delta
	l.totals[leaf>>pageBits] ^= delta
}

func (l *Leaves) grow(at uint32) *page {
	p := new(page)
	l.pages[at] = p
	return p
}

// Total returns the XOR of all leaves of a page.
func (l *Leaves) Total(at int) uint64 { return l.totals[at] }

// XorInto adds the sums of len(dst) leaves, from lo on, to dst. The leaves must be in one page.
func (l *Leaves) XorInto(dst []uint64, lo uint32) {
	p := l.pages[lo>>pageBits]
	if p == nil {
		return
	}
	for i, x := range p[lo%PageLeaves:][:len(dst)] {
		dst[i] ^= x
	}
}

// Empty reports whether no sum was ever changed.
func (l *Leaves) Empty() bool { return *l == Leaves{} }

// Add adds every sum of o to l.
func (l *Leaves) Add(o *Leaves) {
	for i, p := range o.pages {
		if p != nil {
			l.addPage(i, p)
			l.totals[i] ^= o.totals[i]
		}
	}
}

// Take moves a page of o to l. It reports whether o had the page.
func (l *Leaves) Take(o *Leaves, at int) bool {
	p := o.pages[at]
	if p == nil {
		return false
	}
	l.totals[at] ^= o.totals[at]
	o.pages[at], o.totals[at] = nil, 0
	if l.pages[at] == nil {
		l.pages[at] = p
	} else {
		l.addPage(at, p)
	}
	return true
}

// Has reports whether a page is allocated.
func (l *Leaves) Has(at int) bool { return l.pages[at] != nil }

func (l *Leaves) addPage(at int, p *page) {
	to := l.pages[at]
	if to == nil {
		to = l.grow(uint32(at))
	}
	for i, x := range p {
		to[i] ^= x
	}
}

// Size returns the length of the encoding: more than 2 MiB if all leaves have changed.
func (l *Leaves) Size() (n int) {
	for gap := range l.changed {
		n += (bits.Len(uint(gap)|1)+6)/7 + 8
	}
	return n
}

// Append appends the encoding to dst.
func (l *Leaves) Append(dst []byte) []byte {
	for gap, x := range l.changed {
		dst = binary.AppendUvarint(dst, uint64(gap))
		dst = binary.LittleEndian.AppendUint64(dst, x)
	}
	return dst
}

// changed yields the sums that are not zero, each with the number of leaves between it and the
// previous one.
func (l *Leaves) changed(yield func(gap int, x uint64) bool) {
	next := 0
	for at, p := range l.pages {
		if p == nil {
			continue
		}
		for i, x := range p {
			if x == 0 {
				continue
			}
			leaf := at*PageLeaves + i
			if !yield(leaf-next, x) {
				return
			}
			next = leaf + 1
		}
	}
}

var errDecode = errors.New("the sums do not decode")

// Decode decodes the output of Append. It fails if bytes are left over.
func Decode(encoded []byte) (*Leaves, error) {
	l := &Leaves{}
	next := uint64(0)
	for len(encoded) > 0 {
		gap, n := binary.Uvarint(encoded)
		if n <= 0 || len(encoded) < n+8 || gap >= Count || next+gap >= Count {
			return nil, errDecode
		}
		x := binary.LittleEndian.Uint64(encoded[n:])
		if x == 0 {
			return nil, errDecode
		}
		l.Xor(uint32(next+gap), x)
		next += gap + 1
		encoded = encoded[n+8:]
	}
	return l, nil
}
