package cache

import (
	"slices"
	"sync"
	"sync/atomic"
	"unsafe"
)

// record is the header of a block in a ring. All fields except holds are guarded by the shard's
// mutex.
type record struct {
	size   uint32 // of header, block and padding
	length uint32 // of the block
	file   uint64
	offset uint64
	holds  int32 // atomic; incremented only under the mutex
	state  uint32
}

const (
	headerSize = int(unsafe.Sizeof(record{}))
	align      = 32 // the header size, so that any gap has space for a filler's header

	// The states of a record: filler; hidden, a block that Get does not find (being filled, or
	// evicted while held); found, an indexed block.
	filler = 0
	hidden = 1
	found  = 2
	used   = 4 // flag of a found record: used since the hand last passed

	// maxMoved limits the used records that one allocation moves, and so the time for which it
	// holds the mutex.
	maxMoved = 16

	// evictStep is the same limit for the slots that EvictFiles visits.
	evictStep = 256

	// minBlock is the average block size for which the index is dimensioned. Smaller blocks cannot
	// fill the whole ring.
	minBlock = 512
)

type shard struct {
	mu sync.Mutex
	// ring holds records in [0, gapLo) and [gapHi, end), with the gap between them.
	ring                              []byte
	gapLo, gapHi                      int
	index                             index
	blocks                            int
	bytes                             int64
	hits, misses, evictions, uncached uint64
	// seen is the index for Ahead, which reads it without the mutex.
	seen atomic.Pointer[index]
	_    [64]byte // keeps the mutexes of adjacent shards on different cache lines
}

func (s *shard) init(ring []byte) {
	s.ring, s.gapHi = ring, len(ring)
	s.setIndex(make(index, 64))
}

func (s *shard) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.index, s.ring, s.blocks = nil, nil, 0
}

func (s *shard) at(place int) *record { return (*record)(unsafe.Pointer(&s.ring[place])) }

func (s *shard) placeOf(r *record) int {
	return int(uintptr(unsafe.Pointer(r)) - uintptr(unsafe.Pointer(unsafe.SliceData(s.ring))))
}

func (r *record) block() []byte {
	return unsafe.Slice((*byte)(unsafe.Add(unsafe.Pointer(r), headerSize)), r.length)
}

func (s *shard) get(c *Cache, h, file, offset uint64) (Handle, bool) {
	s.mu.Lock()
	i, ok := s.lookup(h, file, offset)
	if !ok {
		s.misses++
		s.mu.Unlock()
		return Handle{}, false
	}
	s.hits++
	r := s.at(place(s.index.word(i)))
	r.state |= used
	atomic.AddInt32(&r.holds, 1)
	s.mu.Unlock()
	return Handle{c, r, r.block()}, true
}

func (s *shard) alloc(c *Cache, file, offset uint64, n int) (Handle, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	size := (headerSize + n + align - 1) &^ (align - 1)
	if n > len(s.ring)/4 || !s.widenGap(size) {
		s.uncached++
		return Handle{}, false
	}
	r := s.at(s.gapLo)
	*r = record{size: uint32(size), length: uint32(n), file: file, offset: offset, holds: 1, state: hidden}
	s.gapLo += size
	return Handle{c, r, r.block()}, true
}

func (s *shard) publish(h uint64, handle Handle) Handle {
	s.mu.Lock()
	r := handle.rec
	if i, ok := s.lookup(h, r.file, r.offset); ok {
		first := s.at(place(s.index.word(i)))
		atomic.AddInt32(&first.holds, 1)
		s.mu.Unlock()
		c := handle.cache
		handle.Release()
		return Handle{c, first, first.block()}
	}
	r.state = found
	s.blocks++
	s.bytes += int64(r.size)
	if s.blocks*2 > len(s.index) {
		s.growIndex()
	}
	s.index.insert(wordOf(h, s.placeOf(r)))
	s.mu.Unlock()
	return handle
}

// widenGap widens the gap to at least size bytes. It reports whether it succeeded.
func (s *shard) widenGap(size int) bool {
	moved, budget := 0, 2*len(s.ring)
	limit := len(s.ring) / minBlock
	for s.gapHi-s.gapLo < size || s.blocks >= limit {
		if s.gapHi >= len(s.ring) {
			s.fillGap()
			s.gapLo, s.gapHi = 0, 0
			if budget <= 0 {
				return false
			}
			budget-- // guarantees an end of the loop for an empty ring
			continue
		}
		r := s.at(s.gapHi)
		n := int(r.size)
		budget -= n
		switch {
		case budget < 0:
			return false
		case atomic.LoadInt32(&r.holds) > 0:
			s.fillGap()
			s.gapLo = s.gapHi + n
		case r.state == found|used && moved < maxMoved:
			r.state = found
			s.slide(r)
			s.gapLo += n
			moved++
		case r.state&found != 0:
			s.remove(r)
			s.evictions++
		}
		s.gapHi += n
	}
	return true
}

// fillGap turns the gap into a filler record, so that the ring has no hole when the gap moves on.
func (s *shard) fillGap() {
	if n := s.gapHi - s.gapLo; n > 0 {
		*s.at(s.gapLo) = record{size: uint32(n), state: filler}
	}
}

// slide moves the record after the gap to the near end of the gap.
func (s *shard) slide(r *record) {
	if s.gapLo == s.gapHi {
		return
	}
	i, ok := s.lookup(hash(r.file, r.offset), r.file, r.offset)
	if !ok {
		panic("cache: a block is not in its index")
	}
	copy(s.ring[s.gapLo:], s.ring[s.gapHi:s.gapHi+int(r.size)])
	s.index.put(i, wordOf(s.index.word(i)>>32, s.gapLo))
}

// remove removes a record from the index.
func (s *shard) remove(r *record) {
	i, ok := s.lookup(hash(r.file, r.offset), r.file, r.offset)
	if !ok {
		panic("cache: a block is not in its index")
	}
	s.index.delete(i)
	r.state = hidden
	s.blocks--
	s.bytes -= int64(r.size)
}

// evictFrom removes the blocks of sorted files from evictStep slots of the index, and reports whether more follow.
func (s *shard) evictFrom(slot int, files []uint64) (more bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	end := min(slot+evictStep, len(s.index))
	for slot < end {
		if w := s.index.word(slot); w != 0 {
			r := s.at(place(w))
			if _, found := slices.BinarySearch(files, r.file); found {
				s.remove(r) // which may move another word into the slot
				continue
			}
		}
		slot++
	}
	return end < len(s.index)
}

func (s *shard) addMetrics(m *Metrics) {
	s.mu.Lock()
	defer s.mu.Unlock()
	m.Hits += s.hits
	m.Misses += s.misses
	m.Evictions += s.evictions
	m.Uncached += s.uncached
	m.Blocks += int64(s.blocks)
	m.Bytes += s.bytes
}
