package storage

import (
	"math/rand/v2"
	"sync"

	"kvstore/storage/internal/values"
	"kvstore/storage/sstable"
)

// Beyond memory, the page cache belongs to the levels, which every lookup reads. Each cold value would bring pages that
// nobody reads again, and push keys out. So lookups and scans drop the values that they have read, and the system reads
// ahead only where the engine asks for that.

// mostKeepEvery bounds keepEvery. A hot value is read from the disk about so many times before it stays.
const mostKeepEvery = 16

// keepEvery returns of how many values that lookups read from the disk one stays in the page cache. It is the size of
// all values over the memory that the levels leave, so data that nearly fits becomes warm at once.
func (v *version) keepEvery(memory int64) int64 {
	if !v.exceeds(memory, valueLevel) {
		return 1
	}
	const levelShares = 2 // the system keeps the levels only with as much room again
	spare := max(memory-levelShares*v.levelBytes(), 1)
	return min(v.sizes[valueLevel]/spare, mostKeepEvery)
}

// levelBytes returns the size of the levels.
func (v *version) levelBytes() int64 { return v.size - v.sizes[valueLevel] }

// dropValue follows a lookup that may have read the value of a Ref from the disk.
func (s *readState) dropValue(ref values.Ref, key []byte) {
	if n := s.version.keepEvery(s.db.options.Memory); n <= 1 || rand.N(n) == 0 {
		return
	}
	if t := s.version.values.of(ref.Origin); t != nil {
		if block, ok := t.blockOf(ref, key); ok {
			t.reader.Drop(int64(block.Offset), int64(block.Length))
		}
	}
}

// NoteCopied tells the engine that another reader, such as a backup, is done with the file of a table. Beyond memory,
// a value table then leaves the page cache.
func (d *DB) NoteCopied(name string) {
	s := d.acquire()
	if s == nil {
		return
	}
	defer s.release()
	if number, ok := tableNumber(name); ok && s.isBeyondMemory() {
		if t, level := s.version.tableAndLevel(number); level == valueLevel {
			t.reader.Uncache()
		}
	}
}

// adviseReads follows a change of the tree.
func (d *DB) adviseReads(v *version) { d.files.SetRandom(v.exceeds(d.options.Memory, valueLevel)) }

// shortScan is the number of long values that an iterator reads before it counts as a scan. Many read a single key.
const shortScan = 4

// preload reads ahead for a scan that has come to a Ref.
func (s *readState) preload(ref values.Ref, key []byte) {
	if t := s.version.values.of(ref.Origin); t != nil && s.isBeyondMemory() {
		if block, ok := t.blockOf(ref, key); ok {
			s.preloadBlock(t, block)
		}
	}
}

// isBeyondMemory is false for data that fits into the memory. How far to read ahead in that is left to the system.
func (s *readState) isBeyondMemory() bool { return s.version.exceeds(s.db.options.Memory, valueLevel) }

// blockOf returns the block that probably has the value of a Ref, in the table that has its origin.
func (t *table) blockOf(ref values.Ref, key []byte) (_ values.Block, ok bool) {
	if t.Number == ref.Origin {
		return ref.Block, true
	}
	return t.reader.BlockOf(key)
}

// preloadBlock loads the window around a block; see values.Block.Window. A scan reads all sparse tables in turns, and
// a few others. Each of the two kinds has a part of the memory, which the running scans share.
func (s *readState) preloadBlock(t *table, block values.Block) {
	tables := s.version.markSparse()
	if !t.sparse.Load() {
		tables = min(len(s.version.values), values.SparseShare)
	}
	offset, length := block.Window(max(tables*int(s.db.scans.Load()), 1), s.db.options.Memory)
	passed, isNew := t.windows.enter(window{offset, offset + length})
	if isNew {
		t.reader.Preload(offset, length)
	}
	if passed.from < passed.to {
		t.reader.Drop(passed.from, passed.to-passed.from)
	}
}

// window is the bytes of a table from an offset up to and excluding another.
type window struct{ from, to int64 }

// windows has the last window of each scan of a table. Scans have no identity, because a fill consists of many
// iterators.
type windows struct {
	mu     sync.Mutex
	last   [8]window // guarded by mu; as many as the streams of a fill
	oldest int       // guarded by mu
}

// enter notes that a scan needs a window. It returns the bytes that this scan has left behind, and whether the window
// has to be loaded.
func (w *windows) enter(next window) (passed window, isNew bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, last := range w.last {
		if last.from <= next.from && next.to <= last.to {
			return window{}, false
		}
	}
	for i, last := range w.last {
		if last.from <= next.from && next.from <= last.to && last.to > 0 {
			w.last[i] = next
			return window{last.from, next.from}, true
		}
	}
	w.last[w.oldest], w.oldest = next, (w.oldest+1)%len(w.last)
	return window{}, true
}

// markSparse sets table.sparse of the value tables, once for a version, and returns the number of sparse ones.
func (v *version) markSparse() int {
	v.marked.Do(func() {
		var ruler values.Ruler
		for level := 1; level < levels; level++ {
			b := v.bounds[level]
			ruler.AddLevel(b.smallest, b.largest, func(i int) int64 { return v.levels[level][i].Referenced })
		}
		for _, t := range v.values {
			isSparse := values.IsSparse(t.live.Load(), ruler.Between(sstable.Prefix(t.Smallest), sstable.Prefix(t.Largest)))
			if t.sparse.Store(isSparse); isSparse {
				v.sparse++
			}
		}
	})
	return v.sparse
}
