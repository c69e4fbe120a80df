package storage

import (
	"kvstore/storage/sstable"
	"kvstore/storage/values"
)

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
	t.reader.Preload(block.Window(max(tables*int(s.db.scans.Load()), 1), s.db.options.Memory))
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
