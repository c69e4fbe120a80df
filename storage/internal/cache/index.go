package cache

import (
	"sync/atomic"
	"unsafe"

	"kvstore/storage/prefetch"
)

// index is the hash table of a shard, with linear probing. The upper half of a word is the lower
// half of a block's hash, which also determines the block's home slot. The lower half is the
// block's place in the ring. Words are read and written under the shard's mutex. Ahead reads them
// without it, so all accesses are atomic.
type index []uint64

func (x index) word(i int) uint64   { return atomic.LoadUint64(&x[i]) }
func (x index) put(i int, w uint64) { atomic.StoreUint64(&x[i], w) }

// home returns the slot at which the search for a hash starts.
func (x index) home(h uint64) int { return int(uint32(h)) & (len(x) - 1) }

func wordOf(h uint64, place int) uint64 { return h<<32 | uint64(place/align+1) }
func place(word uint64) int             { return (int(uint32(word)) - 1) * align }

// nearLines is the number of cache lines of a record that are prefetched together: the header and
// the part of the block where a search begins.
const nearLines = 4

// Ahead prefetches one block in steps. The zero Ahead does nothing.
type Ahead struct {
	shard *shard
	hash  uint64
}

// PrefetchIndex announces a Get of this block. It prefetches the index slot at which the search begins.
func (c *Cache) PrefetchIndex(file, offset uint64) Ahead {
	h := hash(file, offset)
	s := c.shard(h)
	x := *s.seen.Load()
	prefetch.Line(unsafe.Pointer(&x[x.home(h)]))
	return Ahead{s, h}
}

// Fetch continues after PrefetchIndex, once the index slot is in the processor's cache. It prefetches the
// first lines of the block if the block is cached.
func (a Ahead) Fetch() {
	if at, ok := a.place(); ok {
		a.shard.fetch(at)
	}
}

// place returns the place of the block. It may be the place of another block with the same lower
// half of the hash.
func (a Ahead) place() (int, bool) {
	if a.shard == nil {
		return 0, false
	}
	x := *a.shard.seen.Load()
	for i := x.home(a.hash); ; i = (i + 1) & (len(x) - 1) {
		w := x.word(i)
		if w == 0 {
			return 0, false
		}
		if uint32(w>>32) == uint32(a.hash) {
			return place(w), true
		}
	}
}

// fetch prefetches the first lines of the record at place.
func (s *shard) fetch(place int) {
	r := unsafe.Pointer(unsafe.SliceData(s.ring))
	for n := range nearLines {
		prefetch.LineAt(r, place+64*n)
	}
}

// lookup returns the index slot of a block.
func (s *shard) lookup(h, file, offset uint64) (int, bool) {
	mask := len(s.index) - 1
	for i := s.index.home(h); ; i = (i + 1) & mask {
		w := s.index.word(i)
		if w == 0 {
			return 0, false
		}
		if uint32(w>>32) == uint32(h) {
			// The lines are fetched together, because the following accesses wait for the header.
			s.fetch(place(w))
			if r := s.at(place(w)); r.offset == offset && r.file == file {
				return i, true
			}
		}
	}
}

func (x index) insert(word uint64) {
	mask := len(x) - 1
	i := x.home(word >> 32)
	for x.word(i) != 0 {
		i = (i + 1) & mask
	}
	x.put(i, word)
}

// delete empties a slot and moves back the words that linear probing had displaced past it.
func (x index) delete(i int) {
	mask := len(x) - 1
	for j := (i + 1) & mask; x.word(j) != 0; j = (j + 1) & mask {
		home := x.home(x.word(j) >> 32)
		if (j-home)&mask >= (j-i)&mask {
			x.put(i, x.word(j))
			i = j
		}
	}
	x.put(i, 0)
}

// setIndex makes x the shard's index.
func (s *shard) setIndex(x index) {
	s.index = x
	s.seen.Store(&x)
}

// growIndex doubles the index.
func (s *shard) growIndex() {
	larger := make(index, 2*len(s.index))
	for i := range s.index {
		if w := s.index.word(i); w != 0 {
			larger.insert(w)
		}
	}
	s.setIndex(larger)
}
