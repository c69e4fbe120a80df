package storage

import (
	"bytes"

	"kvstore/storage/internal/compaction"
	"kvstore/storage/internal/entry"
	"kvstore/storage/internal/values"
	"kvstore/storage/sstable"
)

// IterOptions are the bounds of an iterator. It returns the keys from Lower up to and excluding
// Upper. A nil bound is no limit.
type IterOptions struct {
	Lower, Upper []byte
	// Left makes the iterator return the remaining records where others are lost (see DB.Lost),
	// instead of failing there.
	Left bool
}

// Iter iterates over the keys and values of the engine at one moment, in both directions. It must
// be closed, and must not be used concurrently. It keeps the files that it reads, so it should not
// stay open for long.
//
// A new Iter has no position; SeekGE, SeekLT, First or Last set it. If Valid is false, Err is nil
// at the end of the keys, and the error otherwise.
type Iter struct {
	state   *readState
	seq     uint64
	buffers *iterBuffers
	inner   *compaction.Merge
	lower   []byte
	upper   []byte

	position position
	// When moving forward, the inner iterator is at the returned record. When moving backward, it
	// is before all records of the returned key, because the oldest record of a key comes first.
	// key and value are then copies.
	key, value []byte
	// isResolved says that inner is at a reference, and that value has what it stands for.
	isResolved bool
	resolved   int // the number of values that it has read from value tables
	err        error
	// lost holds the ranges that the iterator must not skip silently, or nil. origin is the key at
	// which the current move began.
	lost   *lostSet
	origin []byte
	// omitsLost makes it pass over keys whose values are lost. Otherwise it fails there, or returns their heads.
	omitsLost bool
	refused   refusedTail
}

// position is the state of an Iter relative to its inner iterator.
type position uint8

const (
	unpositioned position = iota
	// onRecord: inner is at the returned record.
	onRecord
	// before: inner is before the returned key. beforeAtStart: there is no record before the
	// returned key.
	before
	beforeAtStart
)

// NewIter returns an iterator over the current content.
func (d *DB) NewIter(o IterOptions) (*Iter, error) { return stopAtRefused(d.newIter(o, nil)) }

// newIter is NewIter for values, or for heads if these are not nil.
func (d *DB) newIter(o IterOptions, heads *sstable.HeadScan) (*Iter, error) {
	d.mu.Lock()
	s, seq := d.acquire(), d.seq
	d.patcher.pinned = seq
	d.mu.Unlock()
	if s == nil {
		return nil, ErrClosed
	}
	return newIter(s, seq, o, heads), nil
}

// newIter returns an iterator that owns the caller's reference to the state.
func newIter(s *readState, seq uint64, o IterOptions, heads *sstable.HeadScan) *Iter {
	w := s.db.iterBuffers.take()
	w.heads = heads
	w.open(s, o)
	i := &Iter{state: s, seq: seq, buffers: w, inner: &w.merge, lower: w.lower, upper: w.upper, key: w.key, value: w.value}
	if i.omitsLost = o.Left && heads == nil; !o.Left {
		i.lost = s.version.lost
	}
	return i
}

// SeekGE moves to the first key at or after key, within the bounds.
func (i *Iter) SeekGE(key []byte) bool {
	if i.state == nil {
		return false
	}
	if i.lower != nil && bytes.Compare(key, i.lower) < 0 {
		key = i.lower
	}
	i.setOrigin(key)
	return i.forward(i.inner.SeekGE(key), false)
}

// SeekLT moves to the last key before key, within the bounds.
func (i *Iter) SeekLT(key []byte) bool {
	if i.state == nil {
		return false
	}
	if i.upper != nil && bytes.Compare(key, i.upper) > 0 {
		key = i.upper
	}
	i.setOrigin(key)
	return i.backward(i.inner.SeekLT(key))
}

// First moves to the first key.
func (i *Iter) First() bool {
	if i.state == nil {
		return false
	}
	if i.lower != nil {
		return i.SeekGE(i.lower)
	}
	i.setOrigin(nil)
	return i.forward(i.inner.First(), false)
}

// Last moves to the last key.
func (i *Iter) Last() bool {
	if i.state == nil {
		return false
	}
	if i.upper != nil {
		return i.SeekLT(i.upper)
	}
	i.setOrigin(nil)
	return i.backward(i.inner.Last())
}

// Next moves to the next key. On an iterator that is not valid it does nothing.
func (i *Iter) Next() bool {
	if i.lost != nil && i.position != unpositioned {
		i.setOrigin(i.Key())
	}
	switch i.position {
	case onRecord:
		i.key = append(i.key[:0], i.inner.Key()...)
		return i.forward(i.inner.Next(), true)
	case before:
		return i.forward(i.inner.Next(), true)
	case beforeAtStart:
		return i.forward(i.inner.First(), true)
	}
	return false
}

// Prev moves to the previous key. On an iterator that is not valid it does nothing.
func (i *Iter) Prev() bool {
	if i.lost != nil && i.position != unpositioned {
		i.setOrigin(i.Key())
	}
	switch i.position {
	case onRecord:
		// Newer records of the key, which the iterator does not see, come before it. A concurrent
		// writer may also add such a record while the direction changes.
		i.key = append(i.key[:0], i.inner.Key()...)
		ok := i.inner.Prev()
		for ok && bytes.Compare(i.inner.Key(), i.key) >= 0 {
			ok = i.inner.Prev()
		}
		return i.backward(ok)
	case before:
		return i.backward(true)
	case beforeAtStart:
		return i.backward(false)
	}
	return false
}

// setOrigin records the key at which a move begins. nil means an end of the keys.
func (i *Iter) setOrigin(key []byte) {
	if i.lost != nil {
		i.origin = append(i.origin[:0], key...)
		if key == nil {
			i.origin = nil
		}
	}
}

// forward moves from the position of inner to the next visible record. It fails if records may be
// lost on the way.
func (i *Iter) forward(ok, skip bool) bool {
	ok = i.advance(ok, skip)
	if i.lost == nil || i.err != nil {
		i.noticeDamage()
		return ok
	}
	to := i.upper
	if ok {
		to = i.Key()
	}
	return i.failIfLost(i.lost.within(i.origin, to, ok), ok)
}

// backward moves from the position of inner to the previous visible key. It fails if records may be
// lost on the way.
func (i *Iter) backward(ok bool) bool {
	ok = i.retreat(ok)
	if i.lost == nil || i.err != nil {
		i.noticeDamage()
		return ok
	}
	to := i.lower
	if ok {
		to = i.Key()
	}
	return i.failIfLost(i.lost.within(to, i.origin, false), ok)
}

// failIfLost returns ok. If lost is true, it sets the error and returns false.
func (i *Iter) failIfLost(lost, ok bool) bool {
	if lost {
		i.position, i.err = unpositioned, i.state.db.lostError()
		return false
	}
	return ok
}

// noticeDamage reports a read error to the engine, so that it can salvage the table.
func (i *Iter) noticeDamage() {
	if i.err != nil {
		i.state.db.noticeDamage(i.err)
	}
}

// advance moves from the position of inner to the next visible record. With skip it passes all
// records up to those of i.key. ok reports whether inner is at a record.
func (i *Iter) advance(ok, skip bool) bool {
	i.position, i.err = unpositioned, nil
	for ; ok; ok = i.inner.Next() {
		key := i.inner.Key()
		if i.upper != nil && bytes.Compare(key, i.upper) >= 0 {
			return false
		}
		if i.inner.Seq() > i.seq || skip && bytes.Compare(key, i.key) <= 0 {
			continue
		}
		if i.failIfRefused() {
			return false
		}
		live := i.live()
		if i.isResolved = live && i.inner.Kind() == entry.KindRef; i.isResolved {
			i.value = append(i.value[:0], i.inner.Value()...)
			if live = i.resolve(key, i.inner.Seq()); i.err != nil {
				return false
			}
		}
		if live {
			i.position = onRecord
			return true
		}
		// The newest record that the iterator may see deletes the key, so the older ones are
		// hidden.
		i.key = append(i.key[:0], key...)
		skip = true
	}
	i.err = i.inner.Err()
	return false
}

// retreat moves from the position of inner to the previous visible key. ok reports whether inner is
// at a record.
func (i *Iter) retreat(ok bool) bool {
	i.position, i.err = unpositioned, nil
	for ok {
		i.key = append(i.key[:0], i.inner.Key()...)
		if i.lower != nil && bytes.Compare(i.key, i.lower) < 0 {
			return false
		}
		live, kind, seq := false, entry.KindDelete, uint64(0)
		for ok && bytes.Equal(i.inner.Key(), i.key) {
			if i.inner.Seq() <= i.seq {
				if i.failIfRefused() {
					return false
				}
				if live = i.live(); live {
					i.value, kind, seq = append(i.value[:0], i.inner.Value()...), i.inner.Kind(), i.inner.Seq()
				}
			}
			ok = i.inner.Prev()
		}
		if i.err = i.inner.Err(); i.err == nil && live && kind == entry.KindRef {
			live = i.resolve(i.key, seq)
		}
		if i.err != nil {
			return false
		}
		if live {
			i.position = before
			if !ok {
				i.position = beforeAtStart
			}
			return true
		}
	}
	i.err = i.inner.Err()
	return false
}

// live reports whether the key has a value. inner must be at the newest visible record of the key.
func (i *Iter) live() bool {
	return i.inner.Kind() != entry.KindDelete && i.inner.Seq() >= i.state.ranges.newest(i.inner.Key(), i.seq)
}

// resolve replaces the reference in i.value by its value, or by its head in an iterator of heads. It returns false
// if the value is lost, and after an error.
func (i *Iter) resolve(key []byte, seq uint64) (live bool) {
	ref, wantsHead := values.ParseRef(i.value), i.buffers.heads != nil
	isLost := i.state.version.lost.hasValue(key, seq)
	if isLost && i.omitsLost {
		return false
	}
	if wantsHead && (isLost || i.state.version.values.isSure(ref)) {
		i.value = append(i.value[:0], ref.Head...)
		return true
	}
	if i.resolved++; i.resolved == shortScan+1 {
		i.state.db.scans.Add(1)
	}
	if i.resolved > shortScan {
		i.state.preload(ref, key)
	}
	var r record
	r, _, i.err = i.state.resolve(0, key, record{value: i.value, seq: seq}, true)
	if i.value, live = r.value, r.kind == entry.KindSet; live && wantsHead {
		i.value = append(i.value[:0], i.buffers.heads.HeadOf(key, r.value)...)
	}
	return live
}

// Key returns the key, valid until the next move. The iterator must be valid.
func (i *Iter) Key() []byte {
	if i.position == onRecord {
		return i.inner.Key()
	}
	return i.key
}

// Value returns the key's value, valid until the next move. The iterator must be valid.
func (i *Iter) Value() []byte {
	if i.position == onRecord && !i.isResolved {
		return i.inner.Value()
	}
	return i.value
}

// Err returns the error that stopped the iterator, or nil.
func (i *Iter) Err() error { return i.err }

// Close releases the iterator's resources. A second call does nothing.
func (i *Iter) Close() error {
	if i.state == nil {
		return nil
	}
	if i.resolved > shortScan {
		i.state.db.scans.Add(-1)
	}
	i.position = unpositioned
	i.buffers.key, i.buffers.value = i.key, i.value
	err := i.buffers.close()
	i.state.db.iterBuffers.give(i.buffers)
	i.state.release()
	*i = Iter{err: i.err}
	return err
}
