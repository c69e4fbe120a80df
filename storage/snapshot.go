package storage

import (
	"sync/atomic"

	"kvstore/storage/sstable"
)

// Snapshot is the engine's content at one moment. While it is open, the engine keeps all records
// that it sees, so it should be closed soon.
type Snapshot struct {
	db     *DB
	seq    uint64
	closed atomic.Bool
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
	s := &Snapshot{db: d, seq: d.seq}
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
	value, found, _, err = state.get(dst, key, s.seq, true)
	if tail := s.db.refusedTail(); err == nil && tail.err != nil && s.seq > tail.after {
		value, found, _, err = s.db.checkLogged(state, len(dst), key, value, found, true)
	}
	state.release()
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
