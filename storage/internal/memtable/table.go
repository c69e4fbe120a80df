package memtable

import (
	"bytes"
	"math/bits"
	"sync/atomic"
	"unsafe"

	"kvstore/storage/internal/entry"
	"kvstore/storage/prefetch"
)

const (
	// bytesPerSlot is the amount of data for one root slot. With records of about a hundred bytes,
	// a slot holds a few keys.
	bytesPerSlot = 512
	minRootBits  = 4
	maxRootBits  = 20

	// Bit positions count from the start of the key. The top two bits of a token are zero.
	tokenBits  = 62
	systemRoot = 3
	systemPos  = 2
)

// Table is a memtable. Use New or NewOffHeap to create one.
type Table struct {
	arena    arena
	root     []ref // atomic
	rootBits int
	occupied bitmap
	count    atomic.Int64
	keys     int
	pages    atomic.Pointer[pageIndex] // nil until Edit writes a page
}

// New returns an empty table sized for about size bytes. It may grow beyond that, but becomes
// slower.
func New(size int) *Table {
	t := &Table{}
	t.rootBits = min(max(bits.Len(uint(max(size, 1)/bytesPerSlot)), minRootBits), maxRootBits)
	t.root = make([]ref, 1<<t.rootBits+systemRoot)
	t.occupied = newBitmap(len(t.root))
	t.arena.init(size)
	return t
}

// NewOffHeap is New for a table whose records are outside the Go heap, so that the garbage
// collector ignores their size. The caller must Free it. Free returns its pages to pool, which must
// be for tables of the same size.
func NewOffHeap(size int, pool *Pool) *Table {
	t := New(size)
	t.arena.pool = pool
	return t
}

// Free frees the table's memory. The table, its iterators and all values they returned must not be
// used afterwards.
func (t *Table) Free() { t.arena.free() }

// Len returns the number of records, counting every version of every key.
func (t *Table) Len() int { return int(t.count.Load()) }

// Keys returns the number of distinct keys. It must not be called while the table is written.
func (t *Table) Keys() int { return t.keys }

// Bytes returns the memory used by the records, overhead included, and what Edit has counted.
func (t *Table) Bytes() int64 { return t.arena.used.Load() }

// rootSlot returns the root slot of a key and the first bit position after the bits that select the
// slot.
func (t *Table) rootSlot(prefix uint64) (slot, pos int) {
	if top := int(prefix >> tokenBits); top != 0 {
		return 1<<t.rootBits + top - 1, systemPos
	}
	return int(prefix >> (tokenBits - t.rootBits)), 64 - tokenBits + t.rootBits
}

// MaxPrefetch is the maximum number of keys for Prefetch. It is more than a processor loads in
// parallel.
const MaxPrefetch = 8

// PrefetchRoot prefetches the first step of the search for a key with this prefix. It reads no memory of
// the table, which may have been freed.
func (t *Table) PrefetchRoot(prefix uint64) {
	i, _ := t.rootSlot(prefix)
	prefetch.LineAt(unsafe.Pointer(unsafe.SliceData(t.root)), 4*int(i))
}

// Prefetch prefetches the records of the keys with these prefixes, at most MaxPrefetch. The loads
// for each step of the searches overlap. The result has a bit set for each key that the table may
// hold. The table must not be freed.
func (t *Table) Prefetch(prefixes []uint64) (here uint64) {
	var at [MaxPrefetch]unsafe.Pointer
	for n, prefix := range prefixes {
		i, _ := t.rootSlot(prefix)
		if r := atomic.LoadUint32(&t.root[i]); r != 0 {
			at[n] = t.arena.at(r)
			prefetch.Line(at[n])
		} else {
			prefetch.Line(unsafe.Pointer(&t.occupied.slots[i/64]))
		}
	}
	for t.prefetchChildren(prefixes, &at) {
	}
	for n, prefix := range prefixes {
		p := at[n]
		if p == nil {
			continue
		}
		switch w := word(p); w & typeMask {
		case typeEntry:
			here |= 1 << n
		case typeLeaf:
			at[n] = nil
			for i := range leafCap(w) {
				x := atomic.LoadUint64(pair(p, i))
				if uint32(x>>32) == uint32(prefix) && x != 0 {
					at[n] = t.arena.at(uint32(x))
					prefetch.Line(at[n])
					prefetch.LineAt(at[n], 64)
					here |= 1 << n
					break
				}
			}
		default: // keys that differ only behind the prefix
			at[n] = nil
			here |= 1 << n
		}
	}
	for n := range prefixes {
		if p := at[n]; p != nil {
			newest := t.arena.at(atomic.LoadUint32(field(p, 4)))
			prefetch.Line(newest)
			prefetch.LineAt(newest, 64)
		}
	}
	return here
}

// prefetchChildren takes each search that is at a node one step down, as far as its prefix leads.
// Keys that share a hash tag are below nodes. It reports whether any search has moved.
func (t *Table) prefetchChildren(prefixes []uint64, at *[MaxPrefetch]unsafe.Pointer) (moved bool) {
	for n, prefix := range prefixes {
		p := at[n]
		if p == nil {
			continue
		}
		if w := word(p); w&typeMask == typeNode && nodePos(w)+nodeBits <= 64 {
			k := searchKey{prefix: prefix}
			at[n] = nil
			if r := atomic.LoadUint32(child(p, k.nibble(nodePos(w)))); r != 0 {
				at[n], moved = t.arena.at(r), true
				prefetch.Line(at[n])
			}
		}
	}
	return moved
}

// Get returns the newest record of key whose sequence number is at most seq. The value is in the
// table's memory: the caller must not modify it, and it stays unchanged until the table is freed.
// For a key that Edit writes, the kind may be KindEdited.
func (t *Table) Get(key []byte, seq uint64) (value []byte, kind entry.Kind, entrySeq uint64, found bool) {
	e := t.find(key)
	if e == nil {
		return nil, 0, 0, false
	}
	for r := atomic.LoadUint32(field(e, 4)); r != 0; {
		v := t.arena.at(r)
		switch w := versionWord(v); {
		case w&roomy == 0:
			if w>>8 <= seq {
				return versionValue(v), entry.Kind(w) &^ marks, w >> 8, true
			}
		case w>>8 <= seq:
			return handle(v), KindEdited, w >> 8, true
		case *addedWith(v) <= seq:
			return handle(v), KindEdited, 0, true
		}
		r = olderVersion(v)
	}
	return nil, 0, 0, false
}

// find returns the entry of a key, or nil.
func (t *Table) find(key []byte) unsafe.Pointer {
	k := newSearchKey(key)
	if k.page {
		if e := t.findPage(&k); e != nil {
			return e
		}
	}
	i, _ := t.rootSlot(k.prefix)
	r := atomic.LoadUint32(&t.root[i])
	for r != 0 {
		p := t.arena.at(r)
		w := word(p)
		switch w & typeMask {
		case typeNode:
			// The bits that a node skips are not compared. A key that differs in them reaches the
			// entry of another key, and the final comparison fails.
			r = atomic.LoadUint32(child(p, k.nibble(nodePos(w))))
		case typeLeaf:
			_, e := t.scanLeaf(p, leafCap(w), &k)
			return e
		default:
			if bytes.Equal(entryKey(p), key) {
				return p
			}
			return nil
		}
	}
	return nil
}

// scanLeaf returns the entry of a key in a leaf. If there is none, it returns nil and the number of
// used pairs.
func (t *Table) scanLeaf(leaf unsafe.Pointer, pairs int, k *searchKey) (int, unsafe.Pointer) {
	for i := range pairs {
		x := atomic.LoadUint64(pair(leaf, i))
		if x == 0 {
			return i, nil
		}
		if uint32(x>>32) == k.tag {
			if e := t.arena.at(uint32(x)); bytes.Equal(entryKey(e), k.bytes) {
				return i, e
			}
		}
	}
	return pairs, nil
}

// bitmap records which root slots are used. Its two levels let an iterator skip a long empty range
// at once.
type bitmap struct {
	slots []uint64 // one bit per slot, atomic
	words []uint64 // one bit per word of slots, atomic
}

func newBitmap(n int) bitmap {
	words := (n + 63) / 64
	return bitmap{slots: make([]uint64, words), words: make([]uint64, (words+63)/64)}
}

// set marks a slot as used. Only the writer calls it, so it needs no atomic read-modify-write.
func (b *bitmap) set(i int) {
	atomic.StoreUint64(&b.slots[i/64], b.slots[i/64]|1<<(i%64))
	if word, bit := &b.words[i/4096], uint64(1)<<(i/64%64); *word&bit == 0 {
		atomic.StoreUint64(word, *word|bit)
	}
}

// after returns the first used slot at or after i, or -1.
func (b *bitmap) after(i int) int {
	if i/64 >= len(b.slots) {
		return -1
	}
	if w := atomic.LoadUint64(&b.slots[i/64]) >> (i % 64); w != 0 {
		return i + bits.TrailingZeros64(w)
	}
	from := i/64 + 1
	for top := from / 64; top < len(b.words); top++ {
		w := atomic.LoadUint64(&b.words[top])
		if top == from/64 {
			w = w >> (from % 64) << (from % 64)
		}
		if w != 0 {
			at := top*64 + bits.TrailingZeros64(w)
			return at*64 + bits.TrailingZeros64(atomic.LoadUint64(&b.slots[at]))
		}
	}
	return -1
}

// before returns the last used slot at or before i, or -1.
func (b *bitmap) before(i int) int {
	if i < 0 {
		return -1
	}
	if w := atomic.LoadUint64(&b.slots[i/64]) << (63 - i%64); w != 0 {
		return i - bits.LeadingZeros64(w)
	}
	to := i/64 - 1
	if to < 0 {
		return -1
	}
	for top := to / 64; top >= 0; top-- {
		w := atomic.LoadUint64(&b.words[top])
		if top == to/64 {
			w = w << (63 - to%64) >> (63 - to%64)
		}
		if w != 0 {
			at := top*64 + 63 - bits.LeadingZeros64(w)
			return at*64 + 63 - bits.LeadingZeros64(atomic.LoadUint64(&b.slots[at]))
		}
	}
	return -1
}
