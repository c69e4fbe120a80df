package cache

import (
	"math/bits"
	"runtime"
	"slices"
	"sync/atomic"
	"unsafe"
)

const (
	// A shard is large enough for hundreds of blocks. The number of shards is the minimum that
	// keeps processors from contending for one mutex. More shards waste memory: with huge pages
	// each shard grows by 2 MiB at a time, half of which is unused on average.
	minShardSize    = 1 << 20
	processorShards = 4
	maxShards       = 32
	// A large cache has more, because the growth of an index holds the mutex of its shard.
	maxShardSize = 128 << 20

	// offHeapSize is the cache size from which the memory is allocated outside the Go heap. The
	// many small caches of a simulation stay on the heap.
	offHeapSize = 8 << 20
)

// Cache is a block cache. The caller must Close it.
type Cache struct {
	shards []shard
	shift  uint
	size   int64
	region *region
	// pinned counts the bytes of pinned blocks.
	pinned atomic.Int64
}

// Metrics holds counters since the cache was created, and its current state.
type Metrics struct {
	Hits, Misses uint64
	// Evictions counts blocks that were evicted to make space for others.
	Evictions uint64
	// Uncached counts blocks for which no space could be made.
	Uncached uint64
	// Blocks and Bytes are the current contents, and Size is the capacity. Pinned is the size of
	// the blocks that cannot be evicted.
	Blocks, Bytes, Size, Pinned int64
}

// New returns a cache that uses about size bytes in total, including headers and index.
func New(size int64) *Cache {
	size = max(size, 64<<10)
	n := 1
	most := min(maxShards, processorShards*runtime.GOMAXPROCS(0))
	for n < most && size/int64(n*2) >= minShardSize || size/int64(n) > maxShardSize {
		n *= 2
	}
	c := &Cache{shards: make([]shard, n), shift: uint(64 - bits.TrailingZeros(uint(n))), size: size}
	ring := int(size/int64(n)) * 63 / 64 &^ (align - 1) // the rest is for the index
	c.region = newRegion(n*ring, size >= offHeapSize)
	runtime.AddCleanup(c, func(r *region) { r.free() }, c.region)
	for i := range c.shards {
		c.shards[i].init(c.region.bytes[i*ring : (i+1)*ring])
	}
	return c
}

// Close frees the memory. The caller must have released all handles, and must not use the cache
// afterwards.
func (c *Cache) Close() {
	for i := range c.shards {
		c.shards[i].close()
	}
	c.region.free()
}

// Get returns a handle on a block if the block is cached.
func (c *Cache) Get(file, offset uint64) (Handle, bool) {
	h := hash(file, offset)
	return c.shard(h).get(c, h, file, offset)
}

// Admits reports whether a block that is cheap to read again should be cached: always while there is
// room, and otherwise one in every so many.
func (c *Cache) Admits(file, offset, every uint64) bool {
	s := c.shard(hash(file, offset))
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.bytes < int64(len(s.ring))*7/8 || hash(s.misses, offset)%every == 0
}

// Alloc returns memory for a block of n bytes with unspecified contents. The caller holds the
// block, and Get does not find it until Publish.
func (c *Cache) Alloc(file, offset uint64, n int) Handle {
	if handle, ok := c.shard(hash(file, offset)).alloc(c, file, offset, n); ok {
		return handle
	}
	return Heap(n)
}

// Publish makes a block from Alloc available to Get after the caller has filled it. The returned
// handle replaces h.
func (c *Cache) Publish(h Handle) Handle {
	if h.rec == nil {
		return h
	}
	sum := hash(h.rec.file, h.rec.offset)
	return c.shard(sum).publish(sum, h)
}

// Put caches a copy of a block that was just written, unless there is no space for it.
func (c *Cache) Put(file, offset uint64, block []byte) {
	sum := hash(file, offset)
	s := c.shard(sum)
	if h, ok := s.alloc(c, file, offset, len(block)); ok {
		copy(h.data, block)
		h = s.publish(sum, h)
		h.Release()
	}
}

// EvictFiles evicts the blocks of some files. File numbers are never reused, so this only frees the space sooner.
// It may miss a few blocks while others are added or removed.
func (c *Cache) EvictFiles(files ...uint64) {
	if len(files) == 0 {
		return
	}
	files = slices.Sorted(slices.Values(files))
	for i := range c.shards {
		for slot, more := 0, true; more; slot += evictStep {
			more = c.shards[i].evictFrom(slot, files)
		}
	}
}

// Metrics returns the combined state of all shards. It reads them one after another, so the result
// is not a consistent snapshot.
func (c *Cache) Metrics() Metrics {
	m := Metrics{Size: c.size, Pinned: c.pinned.Load()}
	for i := range c.shards {
		c.shards[i].addMetrics(&m)
	}
	return m
}

func (c *Cache) shard(h uint64) *shard {
	return &c.shards[h>>c.shift] // a shift by 64 gives 0, for a single shard
}

// hash hashes a block's file and offset. The upper bits choose the shard, and the lower ones the
// slot in its index.
func hash(file, offset uint64) uint64 {
	hi, lo := bits.Mul64(file^0x9e3779b97f4a7c15, (offset+1)*0xbf58476d1ce4e5b9)
	x := (hi ^ lo ^ offset) * 0x94d049bb133111eb
	return x ^ x>>29
}

// Handle keeps a block in memory at a fixed address. The zero Handle holds no block.
type Handle struct {
	cache *Cache // keeps the memory mapped
	rec   *record
	data  []byte
}

// Heap returns a handle on a new block on the Go heap, outside any cache.
func Heap(n int) Handle {
	words := make([]uint64, (n+7)/8)
	return Handle{data: unsafe.Slice((*byte)(unsafe.Pointer(unsafe.SliceData(words))), n)}
}

// Data returns the block, aligned to eight bytes. It may be written only between Alloc and Publish.
func (h *Handle) Data() []byte { return h.data }

// Release releases the block. A second call does nothing.
func (h *Handle) Release() {
	if h.rec != nil {
		if atomic.AddInt32(&h.rec.holds, -1) < 0 {
			panic("cache: a block was released twice")
		}
	}
	*h = Handle{}
}
