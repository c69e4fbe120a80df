package sstable

import (
	"encoding/binary"
	"math/bits"
	"unsafe"

	"kvstore/storage/internal/cache"
	"kvstore/storage/internal/entry"
	"kvstore/storage/prefetch"
)

// Probe holds the values that a lookup of a key needs in every table. They are computed once for
// all tables.
type Probe struct {
	prefix, hash uint64
}

// NewProbe returns the probe of a key.
func NewProbe(key []byte) Probe { return Probe{Prefix(key), keyHash(key)} }

// ProbeOf is NewProbe for a user key that begins with this token.
func ProbeOf(token uint64) Probe { return Probe{token, tokenHash(token)} }

// Prefix returns the first eight bytes of a key as a big-endian number, padded with zeros. Keys
// with different prefixes are ordered by them.
func Prefix(key []byte) uint64 {
	if len(key) >= 8 {
		return binary.BigEndian.Uint64(key)
	}
	var b [8]byte
	copy(b[:], key)
	return binary.BigEndian.Uint64(b[:])
}

// bounds finds the partition of a key from the key's prefix.
type bounds struct {
	// smallest is the prefix of the table's first key. largest holds the prefixes of the
	// partitions' separators.
	smallest uint64
	largest  []uint64
	// scale is the number of partitions per distance from smallest, in units of 2^-64. It gives the
	// expected partition of a prefix.
	scale uint64
}

func newBounds(smallest uint64, largest []uint64) bounds {
	b := bounds{smallest: smallest, largest: largest}
	if n := uint64(len(largest)); n > 0 && largest[n-1] > smallest && largest[n-1]-smallest > n {
		b.scale, _ = bits.Div64(n, 0, largest[n-1]-smallest)
	}
	return b
}

// find returns the partition that may have keys with this prefix, or -1 if there is none. sure is
// false if the prefix does not determine the partition. Tokens are nearly uniform, so the
// interpolated position is usually right or close. From there the search uses doubling steps.
func (b *bounds) find(prefix uint64) (at int, sure bool) {
	n := len(b.largest)
	if n == 0 || prefix < b.smallest || prefix > b.largest[n-1] {
		return -1, true
	}
	guess, _ := bits.Mul64(prefix-b.smallest, b.scale)
	low, high := 0, n-1 // the bounds of the result
	if at = min(int(guess), n-1); b.largest[at] < prefix {
		low = at + 1
		for step := 1; low+step <= high; step *= 2 {
			if next := low + step - 1; b.largest[next] >= prefix {
				high = next
				break
			}
			low += step
		}
	} else {
		high = at
		for step := 1; high-step >= low; step *= 2 {
			if next := high - step; b.largest[next] < prefix {
				low = next + 1
				break
			}
			high -= step
		}
	}
	for low < high {
		if middle := int(uint(low+high) / 2); b.largest[middle] < prefix {
			low = middle + 1
		} else {
			high = middle
		}
	}
	return low, b.largest[low] != prefix
}

// Excludes reports whether the bounds or a pinned filter prove that the table does not have the
// key. False means that the table may have it.
func (r *Reader) Excludes(p Probe) bool {
	at, sure := r.bounds.find(p.prefix)
	if at < 0 || !sure {
		return at < 0
	}
	pinned := r.parts[at].pinned.Load()
	return pinned != nil && !pinned.mayHave(p.hash)
}

// Prefetch prefetches the filter cell that Excludes reads.
func (r *Reader) Prefetch(p Probe) {
	if at, _ := r.bounds.find(p.prefix); at >= 0 {
		if pinned := r.parts[at].pinned.Load(); pinned != nil && len(pinned.cells) > 0 {
			prefetch.Line(unsafe.Pointer(&pinned.cells[cellOf(p.hash, uint32(len(pinned.cells)/cellSize))*cellSize]))
		}
	}
}

// PrefetchBlock continues after Prefetch, once the filter cell is in the processor's cache. It
// prefetches the block cache's index slot for the data block that may hold the key. may reports
// whether the table may have the key, in which case the caller need not look in further tables. It
// uses pinned partitions only.
func (r *Reader) PrefetchBlock(p Probe) (block cache.Ahead, may bool) {
	at, sure := r.bounds.find(p.prefix)
	if at < 0 || !sure {
		return block, at >= 0
	}
	pinned := r.parts[at].pinned.Load()
	if pinned == nil {
		return block, true
	}
	if !pinned.mayHave(p.hash) {
		return block, false
	}
	var key [8]byte
	binary.BigEndian.PutUint64(key[:], p.prefix)
	if i, ok := pinned.index.search(key[:], entry.MaxSeq); ok && i < pinned.index.n {
		if v, ok := pinned.index.row(i); ok {
			if h, ok := parseHandle(v.value, r.size-footerSize); ok {
				return r.options.Cache.PrefetchIndex(r.options.FileNum, h.offset), true
			}
		}
	}
	return block, true
}
