package storage

import (
	"slices"
	"sync/atomic"

	"kvstore/storage/sstable"
)

// Snapshot is the engine's content at one moment. While it is open, the engine keeps all records
// that it sees, so it should be closed soon. Keys that damage has cost stay unreadable for it after their repair.
type Snapshot struct {
	db      *DB
	seq     uint64
	closed  atomic.Bool
	repairs *repairs // from its moment on
}

// NewSnapshot returns a snapshot of the current content. For a closed engine the snapshot is closed
// too.
func (d *DB) NewSnapshot() *Snapshot {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.newSnapshot()
}

// newSnapshot is NewSnapshot for a caller that holds mu.
func (d *DB) newSnapshot() *Snapshot {
	d.repairs.CompareAndSwap(nil, new(repairs))
	s := &Snapshot{db: d, seq: d.seq, repairs: d.repairs.Load()}
	if d.closed {
		s.closed.Store(true)
		return s
	}
	d.snapshots[s.seq]++
	d.patcher.pinned = s.seq
	return s
}

// Get appends the value of key at the time of the snapshot to dst.
func (s *Snapshot) Get(dst, key []byte) (value []byte, found bool, err error) {
	if s.closed.Load() {
		return dst, false, ErrClosed
	}
	state := s.db.acquire()
	if state == nil {
		return dst, false, ErrClosed
	}
	defer state.release()
	if s.repairs.next.Load() != nil && s.repairs.touch(key, append(slices.Clip(key), 0)) {
		return dst, false, s.db.lostError()
	}
	value, found, _, err = state.get(dst, key, s.seq, true)
	if tail := s.db.refusedTail(); err == nil && tail.err != nil && s.seq > tail.after {
		value, found, _, err = s.db.checkLogged(state, len(dst), key, value, found, true)
	}
	return value, found, err
}

// NewIter returns an iterator over the snapshot. It stays valid after the snapshot is closed.
func (s *Snapshot) NewIter(o IterOptions) (*Iter, error) { return stopAtRefused(s.newIter(o, nil)) }

func (s *Snapshot) newIter(o IterOptions, heads *sstable.HeadScan) (*Iter, error) {
	if s.closed.Load() {
		return nil, ErrClosed
	}
	state := s.db.acquire()
	if state == nil {
		return nil, ErrClosed
	}
	if !o.Left && s.repairs.touch(o.Lower, o.Upper) {
		state.release()
		return nil, s.db.lostError()
	}
	return newIter(state, s.seq, o, heads), nil
}

// Close releases the records that only this snapshot sees. A second call does nothing.
func (s *Snapshot) Close() {
	if s.closed.Swap(true) {
		return
	}
	d := s.db
	d.mu.Lock()
	if d.snapshots[s.seq]--; d.snapshots[s.seq] == 0 {
		delete(d.snapshots, s.seq)
	}
	d.mu.Unlock()
	if state := d.state.Load(); state != nil && state.ranges.hasAfter(s.seq) {
		d.compactor.notify() // that deletion may be waiting for this snapshot
	}
}

// repairs lists the lost ranges whose marks were cleared after some moment. A snapshot of that moment cannot see the records
// that have replaced the lost ones. The engine has only the end of the list, so it shrinks as snapshots go.
type repairs struct{ next atomic.Pointer[repair] }

type repair struct {
	ranges rangeList
	later  *repairs
}

// noteRepair comes before readers can see that the marks of some ranges are gone. One goroutine at a time calls it.
func (d *DB) noteRepair(ranges []Range) {
	later := new(repairs)
	if earlier := d.repairs.Swap(later); earlier != nil {
		earlier.next.Store(&repair{newRangeList(ranges), later})
	}
}

// touch is rangeList.touching for all repairs.
func (l *repairs) touch(lo, hi []byte) bool {
	for r := l.next.Load(); r != nil; r = r.later.next.Load() {
		if len(r.ranges.touching(lo, hi)) > 0 {
			return true
		}
	}
	return false
}
