package storage

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"kvstore/storage/manifest"
)

// runFlusher is the flusher's goroutine. It writes immutable memtables to tables of level 0, oldest
// first.
func (d *DB) runFlusher() {
	d.options.Nice()
	for {
		for d.flushOldest() {
		}
		select {
		case <-d.flusher.c:
		case <-d.quit:
			return
		}
	}
}

// flushOldest flushes the oldest immutable memtable. It reports whether to look for another one at
// once. While writes are refused it does nothing. When a full disk has space again, the cleaner
// notifies the flusher; the reclaimer may do so earlier.
func (d *DB) flushOldest() bool {
	s := d.state.Load()
	if len(s.immutable) == 0 || d.closing() {
		return false
	}
	if err := d.logError(); err != nil && !(errors.Is(err, ErrFull) && d.reclaimer.flushAllowed.Swap(false)) {
		return false
	}
	if len(s.version.levels[0]) >= d.options.L0Stop && !d.compactor.blocked() && !d.isFull() {
		// The next compaction notifies the flusher. Until then writers continue until the memtables
		// are full too. On a full disk none would come, and only flushes can free space.
		d.compactor.notify()
		return false
	}
	d.awaitSpace()
	err := d.flush(s.immutable[len(s.immutable)-1])
	d.options.Jobs.Note("writing tables", err)
	if !d.noteShortage(&d.shortage.flushing, err) && err != nil && !errors.Is(err, ErrClosed) {
		d.refuse(fmt.Errorf("flush memtable: %w", err))
	}
	return err == nil
}

// flush writes m, the oldest immutable memtable, to the tree.
func (d *DB) flush(m *memoryTable) error {
	if err := d.awaitCarry(m); err != nil {
		return err
	}
	began := time.Now()
	s := d.acquire()
	defer s.release()
	c := change{flushed: m, edit: manifest.Edit{Log: d.logAfter(m), Flushed: m.last, Applied: m.applied}}
	for _, r := range s.ranges.list() {
		if r.Seq <= m.last && r.Seq > s.version.flushed {
			c.edit.Ranges = append(c.edit.Ranges, r)
		}
	}
	it := m.table.NewIter()
	b := builder{db: d, cacheBlocks: d.cachesFlush(m.table.Len()), pacer: newPacer(d, d.flushHeadroom(m))}
	filter := d.newRecordFilter(s, m.last, false)
	it.SkipHidden(filter.OldestReader())
	if d.lowOnSpace(s) {
		filter.overlay = d.overlayOfOldest(s)
		b.splitLevel0, b.cutter = true, d.smallTableCutter()
	}
	b.separate(s.version)
	tables, err := b.build(it, filter, d.quit)
	it.Close()
	if err != nil {
		return err
	}
	c.added = tables
	if filter.overlay != nil {
		c.consistentAt = filter.overlay.consistentAt
	}
	if err := d.apply(c); err != nil {
		return err
	}
	d.foldSums(m.sums)
	d.mu.Lock()
	d.backpressure.memtables.observe(m.table.Bytes(), time.Since(began)-b.pacer.rested())
	d.mu.Unlock()
	d.raiseDurable(m.last)
	d.cleaner.remove(d.name(logName(m.log)))
	d.metrics.flushes.Add(1)
	d.metrics.flushBytes.Add(b.bytes)
	d.logger.Debug().Int64("bytes", b.bytes).Dur("took_ms", time.Since(began)).Msg("memtable flushed")
	d.compactor.notify()
	return nil
}

// cachesFlush reports whether a flush should put its blocks into the cache. Recent writes are
// usually read first, and would otherwise be read back block by block. A flush fills at most half
// of the cache.
//
// If tables were hardly read since the last flush, caching is useless. Compactions look up an index
// block now and then, while clients look up at least one block per few records. Only the flusher
// calls cachesFlush.
func (d *DB) cachesFlush(records int) bool {
	m := d.cache.Metrics()
	before := d.cacheLookups
	d.cacheLookups = m.Hits + m.Misses
	return d.cacheLookups-before > uint64(records)/recordsPerLookup && d.options.MemtableSize <= d.options.CacheSize/2
}

// recordsPerLookup is the maximum number of records per cache lookup since the last flush for which
// caching pays.
const recordsPerLookup = 16

// logAfter returns the number of the log that follows m's.
func (d *DB) logAfter(m *memoryTable) uint64 {
	s := d.state.Load()
	for i := len(s.immutable) - 1; i > 0; i-- {
		if s.immutable[i] == m {
			return s.immutable[i-1].log
		}
	}
	return s.active.log
}

// closing reports whether Close has been called.
func (d *DB) closing() bool {
	select {
	case <-d.quit:
		return true
	default:
		return false
	}
}

// openSnapshots returns the sequence numbers of the open snapshots, ascending. Later snapshots need
// not be listed: they see the newest record of each key, which a flush or compaction always keeps.
func (d *DB) openSnapshots() []uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Sorted(maps.Keys(d.snapshots))
}

// Flush writes all operations in memory to tables and returns when that is done.
func (d *DB) Flush() error {
	d.flushWaiters.Add(1)
	defer d.flushWaiters.Add(-1)
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.active.last == 0 && d.active.sums.corrected && d.refused == nil {
		d.mu.Unlock()
		err := d.flushCorrections()
		d.mu.Lock()
		if err != nil {
			return err
		}
	}
	if err := d.retireActive(); err != nil {
		return err
	}
	return d.awaitFlush(d.lastImmutable())
}

// retireActive makes the active memtable immutable, unless it is empty. The caller holds mu.
func (d *DB) retireActive() error {
	if d.closed {
		return ErrClosed
	}
	if d.active.last != 0 {
		for d.refused == nil && !d.mayRotate() {
			if err := d.shortage.preparing; err != nil {
				return err
			}
			d.stallCond.Wait()
		}
		if d.refused == nil && d.active.last != 0 {
			d.rotate()
		}
	}
	return d.refused
}

// awaitFlush waits until m, which may be nil, is flushed. The caller holds mu.
func (d *DB) awaitFlush(m *memoryTable) error {
	for d.refused == nil && d.awaitsFlush(m) {
		if err := d.shortage.flushing; err != nil {
			return err
		}
		d.stallCond.Wait()
	}
	return d.refused
}

// lastImmutable returns the newest immutable memtable, or nil. The caller holds mu.
func (d *DB) lastImmutable() *memoryTable {
	if immutable := d.state.Load().immutable; len(immutable) > 0 {
		return immutable[0]
	}
	return nil
}

// awaitsFlush reports whether m is still waiting for its flush. The caller holds mu.
func (d *DB) awaitsFlush(m *memoryTable) bool {
	s := d.state.Load()
	return m != nil && s != nil && slices.Contains(s.immutable, m)
}
