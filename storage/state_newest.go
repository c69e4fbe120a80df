package storage

import (
	"fmt"

	"kvstore/storage/internal/entry"
	"kvstore/storage/sstable"
)

const kindSet = entry.KindSet

// record is the newest record of a key. Its sequence number is 0 if the key has no record.
type record struct {
	value []byte
	kind  entry.Kind
	seq   uint64
}

// newest returns the newest record of key at the sequence number seq, and appends its value to dst.
// Unlike get it also returns the record's sequence number.
func (s *readState) newest(dst, key []byte, seq uint64, io bool) (r record, ready bool, err error) {
	if v, kind, at, ok := s.active.table.Get(key, seq); ok {
		r, err = memoryRecord(dst, v, kind, at)
		return r, true, err
	}
	for _, m := range s.immutable {
		if v, kind, at, ok := m.table.Get(key, seq); ok {
			r, err = memoryRecord(dst, v, kind, at)
			return r, true, err
		}
	}
	probe := sstable.NewProbe(key)
	for t := range s.version.tablesFor(key) {
		if t.reader.Excludes(probe) {
			continue
		}
		r, found, ready, err := t.newest(dst, key, seq, io)
		if found && r.kind == entry.KindRef {
			r, ready, err = s.resolve(len(dst), key, r, io)
		}
		if found || !ready || err != nil {
			s.db.noticeDamage(err)
			return r, ready, err
		}
	}
	return record{value: dst}, true, nil
}

// newest returns the table's newest record of key at the sequence number seq. It does not resolve a reference.
func (t *table) newest(dst, key []byte, seq uint64, io bool) (r record, found, ready bool, err error) {
	ready = true
	if io {
		r.value, r.kind, r.seq, found, err = t.reader.Get(dst, key, seq)
	} else {
		r.value, r.kind, r.seq, found, ready, err = t.reader.TryGet(dst, key, seq)
	}
	if err != nil {
		return record{value: dst}, false, ready, fmt.Errorf("get: %w", err)
	}
	return r, found, ready, nil
}
