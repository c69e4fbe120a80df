package storage

import (
	"bytes"
	"fmt"

	"kvstore/storage/internal/entry"
	"kvstore/storage/internal/values"
	"kvstore/storage/sstable"
)

// mover is the part of a sweep's job that reads the values of the chosen tables. The builder then separates them
// like any long value, so they get new references, and lie beside their neighbours.
type mover struct {
	state  *readState
	chosen map[uint64]bool
	// moved counts the bytes of values. From most on the references stay, and stoppedAt is the key of the first one.
	moved, most int64
	stoppedAt   []byte
	picker      sstable.Picker
}

// source returns the chosen table to which a record refers, or nil.
func (m *mover) source(it entry.Iterator) (*table, values.Ref) {
	if it.Kind() == entry.KindRef {
		ref := values.ParseRef(it.Value())
		if t := m.state.version.values.of(ref.Origin); t != nil && m.chosen[t.Number] {
			return t, ref
		}
	}
	return nil, values.Ref{}
}

// hasWorkIn reports whether a table of the tree refers to a chosen one.
func (m *mover) hasWorkIn(t *table) (has bool, _ error) {
	it := t.reader.NewScanIter()
	for ok := it.First(); ok && !has; ok = it.Next() {
		from, _ := m.source(it)
		has = from != nil
	}
	if err := it.Close(); err != nil {
		return false, fmt.Errorf("read the references of a table: %w", err)
	}
	return has, nil
}

// record returns what to write in place of a record: its value if that moves, and otherwise the record. The value is
// valid until the next call. m may be nil.
func (m *mover) record(it entry.Iterator, released *releases) (entry.Kind, []byte, error) {
	if m == nil || m.stoppedAt != nil {
		return it.Kind(), it.Value(), nil
	}
	t, ref := m.source(it)
	if t != nil && m.moved >= m.most {
		m.stoppedAt, t = bytes.Clone(it.Key()), nil
	}
	if t == nil {
		return it.Kind(), it.Value(), nil
	}
	released.note(it, false)
	m.moved += int64(ref.Length)
	value, err := m.read(t, ref, it)
	return kindSet, value, err
}

// read returns the value of a reference. The table is not holed, so a missing value is an error.
func (m *mover) read(t *table, ref values.Ref, it entry.Iterator) ([]byte, error) {
	if block, ok := t.blockOf(ref, it.Key()); ok {
		if m.state.isBeyondMemory() {
			m.state.preloadBlock(t, block)
		}
		if value, found, err := m.picker.Get(t.reader, block, it.Key(), it.Seq()); found || err != nil {
			return value, err
		}
	}
	r, _, err := m.state.resolve(0, it.Key(), record{value: bytes.Clone(it.Value()), seq: it.Seq()}, true)
	return r.value, err
}
