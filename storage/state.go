package storage

import (
	"sync/atomic"

	"kvstore/storage/budget"
	"kvstore/storage/internal/entry"
	"kvstore/storage/internal/memtable"
	"kvstore/storage/recycle"
	"kvstore/storage/sstable"
)

// memoryTable is a memtable with its log and sums. All fields except table and refs are guarded by
// DB.mu until the memtable is immutable.
type memoryTable struct {
	table *memtable.Table
	// log is the number of the log that holds the same operations.
	log uint64
	// last is the sequence number of the last operation, or 0 if there is none.
	last uint64
	// sums holds the changes of the sums by these operations.
	sums *sumLayer
	// refs counts the read states that use the memtable. The last one frees the table.
	refs atomic.Int64
	// extra counts the bytes of DB.overfill. It is guarded by DB.mu.
	extra int64
	// entryBytes is about the size of the operations on streams in the log.
	entryBytes int64
	// applied has the applied indexes of the streams after the last operation. It is set by the rotation.
	applied map[uint16]uint64
	// carriedAt is the last operation of the carry that the flush waits for, or 0. It is guarded by DB.mu.
	carriedAt uint64
}

// readState is the complete set of data that a reader needs. It is immutable, except for the
// reference count and the writes to the active memtable.
//
// A reader must acquire the state first and load the visible sequence number after that. In the
// other order, a compaction in between could drop a superseded record that is the newest one at the
// older sequence number.
type readState struct {
	db *DB
	// refs counts the readers, plus one while the state is the current one. Once it is zero it
	// stays zero.
	refs atomic.Int64
	// active receives the writes. immutable holds the memtables that wait for a flush, newest
	// first. Both are empty in a state from withoutMemtables.
	active    *memoryTable
	immutable []*memoryTable
	version   *version
	ranges    *rangeSet
}

// acquire returns the current state with a new reference, or nil if the engine is closed.
func (d *DB) acquire() *readState {
	for {
		s := d.state.Load()
		if s == nil || s.retain() {
			return s
		}
	}
}

// retain adds a reference. It returns false if the state has none left.
func (s *readState) retain() bool {
	for {
		n := s.refs.Load()
		if n == 0 {
			return false
		}
		if s.refs.CompareAndSwap(n, n+1) {
			return true
		}
	}
}

// release drops a reference. The last one releases the version and the memtables, and with them the
// tables that no other version uses. It may be called under DB.mu.
func (s *readState) release() {
	if s.refs.Add(-1) == 0 {
		s.db.releaseVersion(s.version)
		if s.active != nil {
			s.db.releaseMemoryTable(s.active)
		}
		for _, m := range s.immutable {
			s.db.releaseMemoryTable(m)
		}
		s.db.states.Done()
	}
}

// withoutMemtables releases the state and returns another one with the same tables and range
// deletions, but without memtables. Long background work uses it, because a state would keep
// flushed memtables in memory.
func (s *readState) withoutMemtables() *readState {
	s.version.refs.Add(1)
	s.db.states.Add(1)
	t := &readState{db: s.db, version: s.version, ranges: s.ranges}
	t.refs.Store(1)
	s.release()
	return t
}

func (d *DB) releaseVersion(v *version) {
	if v.refs.Add(-1) == 0 {
		v.eachTable(d.releaseTable)
	}
}

func (d *DB) releaseTable(t *table) {
	if t.refs.Add(-1) == 0 {
		d.cleaner.discardTable(t)
	}
}

func (d *DB) releaseMemoryTable(m *memoryTable) {
	if m.refs.Add(-1) == 0 {
		d.cleaner.discardMemtable(m.table)
	}
}

// publish makes a new state from the arguments the current one. It adds its own reference to v. The
// caller holds mu.
func (d *DB) publish(active *memoryTable, immutable []*memoryTable, v *version, ranges *rangeSet) {
	v.refs.Add(1)
	active.refs.Add(1)
	for _, m := range immutable {
		m.refs.Add(1)
	}
	d.states.Add(1)
	s := &readState{db: d, active: active, immutable: immutable, version: v, ranges: ranges}
	s.refs.Store(1)
	d.backpressure.update(s)
	d.headsPay.Store(headsPay(v.headBytes, v.levelBytes(), d.options.CacheSize) || v.refsPay())
	d.publishOwed(float64(len(immutable)))
	if old := d.state.Swap(s); old != nil {
		old.release()
	}
}

// maxTryGetValue is the length of the longest value that TryGet copies. A longer copy would delay
// the other clients of the calling event loop.
const maxTryGetValue = 256 << 10

// get looks up key at the sequence number seq and appends the value to dst. If io is false and a
// block must be read from the disk, it returns with ready false.
func (s *readState) get(dst, key []byte, seq uint64, io bool) (value []byte, found, ready bool, err error) {
	deleted := s.ranges.newest(key, seq)
	if s.version.lost != nil {
		if lost := s.version.lost.newestLost(key); lost > deleted {
			return s.getWithLoss(dst, key, seq, deleted, lost, io)
		}
	}
	if v, kind, at, ok := s.active.table.Get(key, seq); ok {
		if len(v) > maxTryGetValue {
			return appendLong(dst, v, kind, at, deleted, io)
		}
		return appendLive(dst, v, kind, at, deleted)
	}
	for _, m := range s.immutable {
		if v, kind, at, ok := m.table.Get(key, seq); ok {
			if len(v) > maxTryGetValue {
				return appendLong(dst, v, kind, at, deleted, io)
			}
			return appendLive(dst, v, kind, at, deleted)
		}
	}
	probe := sstable.NewProbe(key)
	for _, t := range s.version.levels[0] {
		if t.reader.Excludes(probe) || t.MaxSeq < deleted || !t.mayHold(key) {
			continue
		}
		v, live, known, ready, err := s.getIn(t, dst, key, seq, deleted, io)
		if known || !ready || err != nil {
			s.db.noticeDamage(err)
			return v, live, ready, err
		}
		s.db.metrics.filterMisses.Add(1)
	}
	for level := 1; level < levels; level++ {
		t := s.version.find(level, key)
		if t == nil || t.MaxSeq < deleted || t.reader.Excludes(probe) {
			continue
		}
		v, live, known, ready, err := s.getIn(t, dst, key, seq, deleted, io)
		if known || !ready || err != nil {
			s.db.noticeDamage(err)
			return v, live, ready, err
		}
		s.db.metrics.filterMisses.Add(1)
	}
	return dst, false, true, nil
}

// appendLong is appendLive for a value that TryGet does not copy.
func appendLong(dst, value []byte, kind entry.Kind, seq, deleted uint64, io bool) ([]byte, bool, bool, error) {
	if !io {
		return dst, false, false, nil
	}
	if err := budget.Reserve(sstable.LookupCopies * len(value)); err != nil {
		return dst, false, true, err
	}
	return appendLive(dst, value, kind, seq, deleted)
}

// appendLive appends the value of a key's newest record to dst, unless the record is a deletion or
// a range deletion hides it.
func appendLive(dst, value []byte, kind entry.Kind, seq, deleted uint64) ([]byte, bool, bool, error) {
	if kind == memtable.KindEdited && (seq == 0 || seq >= deleted) {
		r, err := memoryRecord(dst, value, kind, seq)
		return r.value, err == nil, true, err
	}
	if kind != entry.KindSet || seq < deleted {
		return dst, false, true, nil
	}
	return recycle.Append(dst, value), true, true, nil
}
