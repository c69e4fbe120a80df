package storage

import (
	"bytes"
	"cmp"

	"kvstore/storage/internal/entry"
	"kvstore/storage/sstable"
)

// Heads describes records without their values; see Options.Heads.
type Heads = sstable.Heads

// HeadIter is an Iter that moves only forward, and returns heads in place of values. It reads no values
// where tables have heads. A key of LostValues still has its head.
type HeadIter struct {
	it   *Iter
	scan sstable.HeadScan
}

// NewHeadIter returns an iterator over the current content. heads must be Options.Heads, if that was ever set.
//
// Unless tags is 0, the iterator may leave out records that have none of these tags. In place of such a
// record it may return one that it has replaced.
func (d *DB) NewHeadIter(o IterOptions, heads Heads, tags uint32) (*HeadIter, error) {
	return d.newHeadIter(d.newIter, o, heads, tags)
}

// NewHeadIter is DB.NewHeadIter for the content of the snapshot.
func (s *Snapshot) NewHeadIter(o IterOptions, heads Heads, tags uint32) (*HeadIter, error) {
	return s.db.newHeadIter(s.newIter, o, heads, tags)
}

func (d *DB) newHeadIter(open func(IterOptions, *sstable.HeadScan) (*Iter, error), o IterOptions, heads Heads, tags uint32) (*HeadIter, error) {
	h := &HeadIter{scan: sstable.HeadScan{Heads: heads, Tags: tags, Upper: bytes.Clone(o.Upper), OnDamage: d.noticeDamage}}
	var err error
	if h.it, err = open(o, &h.scan); err != nil {
		return nil, err
	}
	return h, nil
}

// First moves to the first key.
func (h *HeadIter) First() bool { return h.it.First() }

// SeekGE moves to the first key at or after key, within the bounds.
func (h *HeadIter) SeekGE(key []byte) bool { return h.it.SeekGE(key) }

// Next moves to the next key.
func (h *HeadIter) Next() bool { return h.it.Next() }

// Key returns the key, valid until the next move.
func (h *HeadIter) Key() []byte { return h.it.Key() }

// Head returns the head of the key's record, valid until the next call.
func (h *HeadIter) Head() []byte { return h.it.Value() }

// Bytes returns about how much of the tables the iterator has read.
func (h *HeadIter) Bytes() int { return h.scan.Bytes }

// Close releases the iterator, and returns the error that has stopped it.
func (h *HeadIter) Close() error { return cmp.Or(h.it.Err(), h.it.Close()) }

// memoryHeads computes the heads of a memtable.
type memoryHeads struct {
	entry.Iterator
	scan *sstable.HeadScan
}

// Value implements entry.Iterator.
func (m memoryHeads) Value() []byte { return m.scan.HeadOf(m.Key(), m.Iterator.Value()) }
