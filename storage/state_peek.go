package storage

import (
	"bytes"
	"sync"

	"kvstore/storage/entry"
	"kvstore/storage/sstable"
)

// peekSize is the number of bytes that Peek returns.
const peekSize = 1024

// beginnings has the first bytes of those long values of a table that were read. A table never changes, so
// they stay right. They take at most peekSize for each maxTryGetValue of its values.
type beginnings struct{ byKey sync.Map }

// beginning describes the newest record of a key in a table.
type beginning struct {
	bytes  []byte
	length int
	seq    uint64
}

// noteLong notes the newest record of a key, which is long.
func (b *beginnings) noteLong(key, value []byte, seq uint64) {
	b.byKey.Store(string(key), beginning{bytes.Clone(value[:peekSize]), len(value), seq})
}

// Peek appends the first bytes of a value that is too long for TryGet to dst, and returns its whole length.
// It never waits for the disk. The length is 0 if memory does not have these bytes, and for all other keys.
func (d *DB) Peek(dst, key []byte) (first []byte, length int) {
	s := d.acquire()
	if s == nil {
		return dst, 0
	}
	defer s.release()
	seq := d.visible.Load()
	b := s.beginningOf(key, seq)
	if b.length <= maxTryGetValue || b.seq < s.ranges.newest(key, seq) || s.version.lost != nil || d.unlogged.Load() {
		return dst, 0
	}
	return append(dst, b.bytes[:peekSize]...), b.length
}

// beginningOf returns the beginning of the newest record of a key, or none if that is not known.
func (s *readState) beginningOf(key []byte, seq uint64) beginning {
	for _, m := range append([]*memoryTable{s.active}, s.immutable...) {
		if value, kind, at, ok := m.table.Get(key, seq); ok && kind == entry.KindSet {
			return beginning{value, len(value), at}
		} else if ok {
			return beginning{}
		}
	}
	probe := sstable.NewProbe(key)
	for t := range s.version.tablesFor(key) {
		if t.reader.Excludes(probe) {
			continue
		}
		if b, ok := t.long.byKey.Load(string(key)); ok {
			return b.(beginning)
		}
		if _, found, ready, err := t.newest(nil, key, seq, false); found || !ready || err != nil {
			break
		}
	}
	return beginning{}
}
