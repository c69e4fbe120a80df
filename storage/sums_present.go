package storage

import (
	"sync/atomic"
	"unsafe"

	"kvstore/storage/internal/memtable"
	"kvstore/storage/internal/sum"
	"kvstore/storage/prefetch"
)

// presentSums repeats the total of all layers in one array, which LeafSum reads without a lock. It changes
// under DB.mu. A leaf gets its right sum before it becomes exact.
type presentSums struct {
	exact  atomic.Pointer[sum.Set]
	leaves [SumLeaves]atomic.Uint64
}

// LeafSum returns the sum of a token's leaf at some moment during the call, and whether it is exact; see SumsExact.
// From the first call on, each write costs one more cache line.
func (d *DB) LeafSum(token uint64) (_ uint64, exact bool) {
	p := d.sums.present.Load()
	if p == nil {
		p = d.keepPresentSums()
	}
	leaf := uint32(token >> SumShift)
	if !p.exact.Load().Has(sum.Range{Lo: leaf, Hi: leaf + 1}) {
		return 0, false
	}
	return p.leaves[leaf].Load(), true
}

func (d *DB) keepPresentSums() *presentSums {
	fresh := new(presentSums)
	d.mu.Lock()
	defer d.mu.Unlock()
	if p := d.sums.present.Load(); p != nil {
		return p
	}
	fresh.copyLeaves(&d.sums, sum.Range{Hi: SumLeaves})
	fresh.exact.Store(new(d.sums.exact))
	d.sums.present.Store(fresh)
	return fresh
}

func (p *presentSums) copyLeaves(from *sums, r sum.Range) {
	var part [sum.PageLeaves]uint64
	for at := r.Lo; at < r.Hi; {
		n := min(r.Hi-at, sum.PageLeaves-at%sum.PageLeaves)
		clear(part[:n])
		from.xorInto(part[:n], at)
		for i, x := range part[:n] {
			if leaf := &p.leaves[at+uint32(i)]; leaf.Load() != x {
				leaf.Store(x)
			}
		}
		at += n
	}
}

// add adds the change by one operation of a memtable. The caller holds DB.mu.
func (s *sums) add(m *sumLayer, leaf uint32, delta uint64) {
	m.add(leaf, delta)
	if p := s.present.Load(); p != nil {
		p.leaves[leaf].Store(p.leaves[leaf].Load() ^ delta)
	}
}

// showLeaves follows each change of sums that has not passed add. The caller holds DB.mu.
func (s *sums) showLeaves(r sum.Range) {
	if p := s.present.Load(); p != nil {
		p.copyLeaves(s, r)
	}
}

// setExact replaces the set of exact leaves. The caller holds DB.mu.
func (s *sums) setExact(exact sum.Set) {
	s.exact = exact
	if p := s.present.Load(); p != nil {
		p.exact.Store(&exact)
	}
}

// prefetchLeaf announces LeafSum, or a write.
func (s *sums) prefetchLeaf(token uint64) {
	if p := s.present.Load(); p != nil {
		prefetch.Line(unsafe.Pointer(&p.leaves[token>>SumShift%SumLeaves]))
	}
}

// PrefetchWrites is Prefetch for keys that are written without a read.
func (d *DB) PrefetchWrites(tokens []uint64) {
	s := d.acquire()
	if s == nil {
		return
	}
	for _, token := range tokens {
		d.sums.prefetchLeaf(token)
		d.lastWrites.prefetch(token)
	}
	for len(tokens) > 0 {
		n := min(len(tokens), memtable.MaxPrefetch)
		s.active.table.Prefetch(tokens[:n])
		tokens = tokens[n:]
	}
	s.release()
}
