package storage

import (
	"sync"

	"kvstore/storage/internal/compaction"
	"kvstore/storage/internal/entry"
	"kvstore/storage/internal/memtable"
	"kvstore/storage/sstable"
)

// iterBuffers is the reusable memory of an Iter: the iterators that it merges, and its buffers. It
// is pooled separately from the Iter, because an Iter may be closed twice.
type iterBuffers struct {
	merge    compaction.Merge
	children []entry.Iterator
	heads    *sstable.HeadScan // nil for values
	// memories and levels hold allocated iterators. The first ones of each are in use.
	memories []*memtable.Iter
	levels   []*levelIter
	// memoriesUsed and levelsUsed are the numbers of iterators in use.
	memoriesUsed, levelsUsed int
	lower, upper, key, value []byte
}

// maxKeptValue is the size of the largest key or value buffer that is reused.
const maxKeptValue = 64 << 10

// open prepares the merge of all sources that may hold keys within the bounds.
func (w *iterBuffers) open(s *readState, o IterOptions) {
	w.lower, w.upper = copyBound(w.lower, o.Lower), copyBound(w.upper, o.Upper)
	w.addMemory(s.active)
	for _, m := range s.immutable {
		w.addMemory(m)
	}
	top := s.version.levels[0]
	for i := range top {
		// Tables of level 0 overlap, so each is a separate source.
		w.addTables(within(top[i:i+1], o.Lower, o.Upper))
	}
	for _, tables := range s.version.levels[1:] {
		w.addTables(within(tables, o.Lower, o.Upper))
	}
	w.merge.Reset(w.children)
}

// copyBound returns a copy of a bound, in dst if it fits. A nil bound stays nil, and an empty bound
// does not become nil.
func copyBound(dst, bound []byte) []byte {
	if bound == nil {
		return nil
	}
	if dst == nil {
		dst = make([]byte, 0, len(bound))
	}
	return append(dst[:0], bound...)
}

func (w *iterBuffers) addMemory(m *memoryTable) {
	if w.memoriesUsed == len(w.memories) {
		w.memories = append(w.memories, &memtable.Iter{})
	}
	it := w.memories[w.memoriesUsed]
	w.memoriesUsed++
	it.Reset(m.table)
	if w.heads != nil {
		w.children = append(w.children, memoryHeads{it, w.heads})
		return
	}
	w.children = append(w.children, it)
}

// addTables adds consecutive tables of a level as one source.
func (w *iterBuffers) addTables(tables []*table) {
	if len(tables) == 0 {
		return
	}
	if w.levelsUsed == len(w.levels) {
		w.levels = append(w.levels, &levelIter{})
	}
	l := w.levels[w.levelsUsed]
	w.levelsUsed++
	if len(tables) == 1 && w.heads == nil {
		// A single table needs no levelIter.
		l.own.Reset(tables[0].reader)
		w.children = append(w.children, &l.own)
		return
	}
	l.tables, l.heads = tables, w.heads
	w.children = append(w.children, l)
}

// close closes the iterators and drops all references except those to reusable memory.
func (w *iterBuffers) close() error {
	err := w.merge.Close()
	for _, l := range w.levels[:w.levelsUsed] {
		l.own.Reset(nil)
		l.tables, l.at, l.it, l.err = nil, 0, nil, nil
	}
	clear(w.children)
	w.children, w.memoriesUsed, w.levelsUsed = w.children[:0], 0, 0
	if cap(w.key) > maxKeptValue || cap(w.value) > maxKeptValue {
		w.key, w.value = nil, nil
	}
	return err
}

// iterBufferPool is a pool of iterBuffers.
type iterBufferPool struct{ pool sync.Pool }

func (p *iterBufferPool) take() *iterBuffers {
	if w, ok := p.pool.Get().(*iterBuffers); ok {
		return w
	}
	return &iterBuffers{}
}

func (p *iterBufferPool) give(w *iterBuffers) { p.pool.Put(w) }
