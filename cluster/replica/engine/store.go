// Package engine fits the storage engine to the parts of a node that keep records in it.
//
// Store has the methods that packages replica, hints and merkle ask for. Its errors are those
// that requests know: see Error.
//
// # A full disk
//
// The engine releases a reserve when the disk is full. Store lets three kinds of writes use it: the node's
// own records, objects that delete a key or elements (replica.Frees), and up to half of it, merges of a large
// collection that a write waits for. cluster/keyspace/evict replaces expired values by tombstones meanwhile.
// The committed entries of a log use it too, because one refused entry would hold up every later deletion.
package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/storage"
	"kvstore/storage/calendar"
	"kvstore/storage/key"
	"kvstore/storage/tally"
)

// Store is the storage engine of a node. It may be used concurrently.
type Store struct{ DB *storage.DB }

// Get appends the value of a key to dst.
func (s Store) Get(dst, key []byte) ([]byte, bool, error) {
	value, found, err := s.DB.Get(dst, key)
	return value, found, Error(err)
}

// TryGet is Get without I/O: ready is false when the disk is needed.
func (s Store) TryGet(dst, key []byte) (value []byte, found, ready bool, err error) {
	value, found, ready, err = s.DB.TryGet(dst, key)
	return value, found, ready, Error(err)
}

// PeekAt implements replica.Peeker.
func (s Store) PeekAt(dst, key []byte, beforeEnd, n int) ([]byte, int) {
	return s.DB.PeekAt(dst, key, beforeEnd, n)
}

// GetHead implements replica.HeadGetter.
func (s Store) GetHead(dst, key []byte, wait bool) (head []byte, known, ready bool) {
	head, result := s.DB.GetHead(dst, key, wait)
	return head, result == storage.HeadFound || result == storage.HeadAbsent, result != storage.HeadWaits
}

// Prefetch implements replica.Prefetcher.
func (s Store) Prefetch(tokens []uint64) { s.DB.Prefetch(tokens) }

// PrefetchOne implements replica.Prefetcher.
func (s Store) PrefetchOne(token uint64) { s.DB.PrefetchOne(token) }

// LeafSum implements replica.LeafStore.
func (s Store) LeafSum(token uint64) (sum uint64, exact bool) { return s.DB.LeafSum(token) }

// PrefetchWrites implements replica.LeafStore.
func (s Store) PrefetchWrites(tokens []uint64) { s.DB.PrefetchWrites(tokens) }

// GetRemaining implements replica.Salvager.
func (s Store) GetRemaining(dst, key []byte) ([]byte, bool, error) {
	value, found, err := s.DB.GetRemaining(dst, key)
	return value, found, Error(err)
}

// Set stores an object. delta is how it changes the sum of its leaf.
func (s Store) Set(key, value []byte, delta uint64) error {
	return s.SetTallied(key, value, delta, nil)
}

// SetTallied implements replica.Tallier.
func (s Store) SetTallied(key, value []byte, delta uint64, changes []byte) error {
	_, err := s.DB.SetTallied(key, value, delta, changes)
	if errors.Is(err, storage.ErrFull) {
		return s.Apply(&replica.Change{Key: key, Value: value, Delta: delta, Tally: changes})
	}
	return Error(err)
}

// Tally implements replica.Tallier.
func (s Store) Tally(slot ring.Slot) (tally.Row, bool) { return s.DB.Tally(int(slot)) }

// Calendar implements replica.Tallier.
func (s Store) Calendar() *calendar.Calendar { return s.DB.Calendar() }

// Delete removes an object. delta is how that changes the sum of its leaf.
func (s Store) Delete(key []byte, delta uint64) error {
	_, err := s.DB.DeleteSum(key, delta)
	return Error(err)
}

// frees reports whether an object frees space; see replica.Frees.
func (s Store) frees(key, object []byte) bool {
	var o vclock.Object
	if o.Decode(object) != nil {
		return false
	}
	var record []byte
	if o.Collection.Used {
		record, _, _ = s.DB.Get(nil, key) // an unreadable record counts as empty
	}
	return replica.Frees(record, &o)
}

// WorthIngesting implements replica.Ingester.
func (s Store) WorthIngesting(size int) bool { return s.DB.WorthIngesting(size) }

// NewIngest implements replica.Ingester.
func (s Store) NewIngest(lower, upper []byte) (*storage.Ingest, error) {
	return s.DB.NewIngest(lower, upper)
}

// WriteDelay implements replica.Throttler.
func (s Store) WriteDelay() time.Duration { return s.DB.WriteDelay() }

// Progress implements replica.Throttler.
func (s Store) Progress() uint64 { return s.DB.Progress() }

// NoteDelay implements replica.Throttler.
func (s Store) NoteDelay(took time.Duration) { s.DB.NoteDelay(took) }

// WriteError implements replica.Refuser.
func (s Store) WriteError(frees bool) error {
	if frees {
		return Error(s.DB.UrgentError())
	}
	return Error(s.DB.WriteError())
}

// Apply stores changes of the replica in one batch.
func (s Store) Apply(c *replica.Change) error {
	b, size := s.batchOf(c, 0)
	defer s.DB.ReleaseBatch(b)
	_, err := s.DB.Apply(b)
	if errors.Is(err, storage.ErrFull) && (s.makesRoom(c) || c.Borrows && s.DB.Borrow(size)) {
		b.Urgent = true
		_, err = s.DB.Apply(b)
	}
	return Error(err)
}

// ApplyEntries implements replica.EntryStore.
func (s Store) ApplyEntries(stream uint16, applied uint64, c *replica.Change) error {
	b, _ := s.batchOf(c, stream)
	defer s.DB.ReleaseBatch(b)
	b.MarkApplied(stream, applied)
	_, err := s.DB.Apply(b)
	if errors.Is(err, storage.ErrFull) {
		b.Urgent = true
		_, err = s.DB.Apply(b)
	}
	return Error(err)
}

// batchOf returns a batch with a list of changes, and about its size. stream has the entries to which they refer.
func (s Store) batchOf(c *replica.Change, stream uint16) (b *storage.Batch, size int) {
	for c := c; c != nil; c = c.Next {
		if size += len(c.Key) + len(c.Tally) + 20; c.Entry == 0 {
			size += len(c.Value)
		}
		for _, r := range c.Beside {
			size += len(r.Key) + len(r.Value) + 8
		}
	}
	b = s.DB.NewBatch()
	b.Grow(size)
	for c := c; c != nil; c = c.Next {
		addChange(b, c, stream)
		b.Tally(c.Tally)
	}
	return b, size
}

// makesRoom reports whether all changes free space. A change without a record of its own does if it
// stores no data: it removes hints, or marks pages as obsolete.
func (s Store) makesRoom(c *replica.Change) bool {
	for ; c != nil; c = c.Next {
		switch {
		case c.Remove, c.Frees:
		case c.Value != nil:
			if !s.frees(c.Key, c.Value) {
				return false
			}
		case slices.ContainsFunc(c.Beside, func(r replica.Record) bool { return len(r.Value) > 0 }):
			return false
		}
	}
	return true
}

func addChange(b *storage.Batch, c *replica.Change, stream uint16) {
	switch {
	case c.Remove:
		b.DeleteSum(c.Key, c.Delta)
	case c.Entry != 0:
		b.SetFromEntry(c.Key, storage.EntrySpan{Stream: stream, Index: c.Entry, Offset: c.Offset, Length: len(c.Value)}, c.Delta)
	case c.Value != nil:
		b.SetSum(c.Key, c.Value, c.Delta)
	}
	for _, r := range c.Beside {
		if r.Value == nil {
			b.Delete(r.Key)
		} else {
			b.Set(r.Key, r.Value)
		}
	}
}

// Scan calls fn with a consistent view of the records from lower up to, and without, upper, until
// fn returns false. It skips the pages of collections.
func (s Store) Scan(lower, upper []byte, fn func(key, value []byte) bool) error {
	return s.scan(storage.IterOptions{Lower: lower, Upper: upper}, false, fn)
}

// ScanLeft is Scan that goes on where records are lost, with what is left there.
func (s Store) ScanLeft(lower, upper []byte, fn func(key, value []byte) bool) error {
	return s.scan(storage.IterOptions{Lower: lower, Upper: upper, Left: true}, false, fn)
}

// ScanAll implements replica.PageStore.
func (s Store) ScanAll(lower, upper []byte, fn func(key, value []byte) bool) error {
	return s.scan(storage.IterOptions{Lower: lower, Upper: upper, Left: true}, true, fn)
}

// ScanEncodedHeads implements replica.HeadStore.
func (s Store) ScanEncodedHeads(q *replica.HeadScan, fn func(key, head []byte) bool) error {
	return scanHeads(s.DB, q, fn)
}

// ScanEncodedHeads implements replica.HeadStore.
func (s snapshot) ScanEncodedHeads(q *replica.HeadScan, fn func(key, head []byte) bool) error {
	return scanHeads(s.Snapshot, q, fn)
}

// headSource is the engine, or a snapshot of it.
type headSource interface {
	NewHeadIter(o storage.IterOptions, heads storage.Heads, tags uint32) (*storage.HeadIter, error)
}

func scanHeads(from headSource, q *replica.HeadScan, fn func(key, head []byte) bool) error {
	it, err := from.NewHeadIter(storage.IterOptions{Lower: q.Lower, Upper: q.Upper, Left: q.Left}, replica.Describer{}, uint32(q.Tags))
	if q.Opened != nil {
		q.Opened()
	}
	if err != nil {
		return Error(err)
	}
	before := q.Read
	for ok := it.First(); skipPages(it, ok); ok = it.Next() {
		if q.Read = before + it.Bytes(); q.Passes != nil && q.Passes(it.Key()) {
			continue
		}
		if !fn(it.Key(), it.Head()) {
			break
		}
	}
	return Error(it.Close())
}

// seeker is an iterator of the engine.
type seeker interface {
	Key() []byte
	SeekGE(key []byte) bool
}

// skipPages moves an iterator on to the next record that is no page of a collection. ok is the result
// of its last move.
func skipPages(it seeker, ok bool) bool {
	for ok && key.IsPage(it.Key()) {
		token, _ := key.ParsePage(it.Key())
		ok = it.SeekGE(key.AppendPagesEnd(nil, token))
	}
	return ok
}

// Snapshot implements replica.PageStore.
func (s Store) Snapshot() replica.Snapshot { return snapshot{s.DB.NewSnapshot()} }

type snapshot struct{ *storage.Snapshot }

func (s snapshot) Get(dst, key []byte) ([]byte, bool, error) {
	value, found, err := s.Snapshot.Get(dst, key)
	return value, found, Error(err)
}

func (s Store) scan(o storage.IterOptions, pages bool, fn func(key, value []byte) bool) error {
	it, err := s.DB.NewIter(o)
	if err != nil {
		return Error(err)
	}
	for ok := it.First(); ok && (pages || skipPages(it, ok)); ok = it.Next() {
		if !fn(it.Key(), it.Value()) {
			break
		}
	}
	return Error(errors.Join(it.Err(), it.Close()))
}

// IsEmpty reports whether there is no record from lower up to, and without, upper.
func (s Store) IsEmpty(lower, upper []byte) (empty bool, err error) {
	empty = true
	err = s.ScanEncodedHeads(&replica.HeadScan{Lower: lower, Upper: upper}, func([]byte, []byte) bool {
		empty = false
		return false
	})
	return empty, err
}

// HoldsUserKeys reports whether there is any user key. A damaged record was one.
func (s Store) HoldsUserKeys() (bool, error) {
	empty, err := s.IsEmpty(key.AppendToken(nil, 0), key.AppendToken(nil, uint64(ring.TokenEnd)))
	if IsDamage(err) {
		return true, nil
	}
	return !empty, err
}

// SetOwn stores a record of the node's own. A full disk takes it while its reserve lasts: such records
// are small, and deletions depend on them.
func (s Store) SetOwn(key, value []byte) error {
	_, err := s.DB.SetUrgent(key, value, 0)
	return Error(err)
}

// SetDurably is SetOwn, and flushes the record to the disk.
func (s Store) SetDurably(key, value []byte) error {
	if err := s.SetOwn(key, value); err != nil {
		return err
	}
	return Error(s.DB.Sync())
}

// maxDamagedTables bounds how many damaged tables one reader may meet, one after the other.
const maxDamagedTables = 1000

// RetryDamaged runs read until it meets no damage. After each damaged table it waits until the
// engine has salvaged the table.
func (s Store) RetryDamaged(ctx context.Context, read func() error) error {
	for range maxDamagedTables {
		err := read()
		if !storage.IsCorrupt(err) && !IsDamage(err) {
			return err
		}
		if wait := s.DB.AwaitSalvaged(ctx); wait != nil {
			return fmt.Errorf("wait for the salvage of a table: %w: %w", wait, err)
		}
	}
	return fmt.Errorf("%w: more than %d tables are damaged", op.ErrCorrupt, maxDamagedTables)
}
