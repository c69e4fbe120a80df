package storage

import (
	"math/bits"

	"kvstore/storage/internal/cache"
	"kvstore/storage/internal/memtable"
	"kvstore/storage/sstable"
)

// prefetcher prefetches table data for the keys that no memtable has. It does each step for all
// keys before the next step, so that the loads overlap.
type prefetcher struct {
	probes [memtable.MaxPrefetch]sstable.Probe
	tokens []uint64
	set    uint64 // a bit for each key that is still searched
}

// prefetch prefetches the records of the keys with these tokens. Keys found in a memtable are not
// searched in the tables.
func (s *readState) prefetch(tokens []uint64) {
	a := prefetcher{tokens: tokens, set: uint64(1)<<len(tokens) - 1}
	a.set &^= s.active.table.Prefetch(tokens)
	for _, m := range s.immutable {
		if a.set != 0 {
			a.set &^= m.table.Prefetch(tokens)
		}
	}
	if a.set == 0 {
		return
	}
	for set := a.set; set != 0; set &= set - 1 {
		n := bits.TrailingZeros64(set)
		a.probes[n] = sstable.ProbeOf(tokens[n])
	}
	s.version.prefetch(&a)
}

// prefetch prefetches the filters, then the cache's index slots for the blocks, then the blocks.
func (v *version) prefetch(a *prefetcher) {
	for _, t := range v.levels[0] {
		for set := a.set; set != 0; set &= set - 1 {
			t.reader.Prefetch(a.probes[bits.TrailingZeros64(set)])
		}
	}
	for level := 1; level < levels; level++ {
		if len(v.levels[level]) == 0 {
			continue
		}
		for set := a.set; set != 0; set &= set - 1 {
			n := bits.TrailingZeros64(set)
			if t := v.findNear(level, a.tokens[n]); t != nil {
				t.reader.Prefetch(a.probes[n])
			}
		}
	}
	var blocks [memtable.MaxPrefetch]cache.Ahead
	for set := a.set; set != 0; set &= set - 1 {
		n := bits.TrailingZeros64(set)
		blocks[n] = v.prefetchBlock(a.tokens[n], a.probes[n])
	}
	for set := a.set; set != 0; set &= set - 1 {
		blocks[bits.TrailingZeros64(set)].Fetch()
	}
}

// prefetchBlock prefetches the index slot for the block in the newest table that may have the key.
func (v *version) prefetchBlock(token uint64, probe sstable.Probe) cache.Ahead {
	for _, t := range v.levels[0] {
		if block, may := t.reader.PrefetchBlock(probe); may {
			return block
		}
	}
	for level := 1; level < levels; level++ {
		if t := v.findNear(level, token); t != nil {
			if block, may := t.reader.PrefetchBlock(probe); may {
				return block
			}
		}
	}
	return cache.Ahead{}
}
