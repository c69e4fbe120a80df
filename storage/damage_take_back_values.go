package storage

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"kvstore/storage/internal/compaction"
	"kvstore/storage/internal/entry"
	"kvstore/storage/internal/values"
	"kvstore/storage/manifest"
)

// takeBackValues merges the values that holed tables lack into these tables, and returns their number.
func (d *DB) takeBackValues(sources []*table) (taken int, _ error) {
	for _, from := range sources {
		for {
			holed, live, err := d.firstLacking(from)
			if err != nil {
				return taken, err
			} else if holed == 0 {
				break
			}
			done, err := d.withTable(holed, func(s *readState, t *table, _ int) error {
				n, err := d.fillHoles(s, t, from, live)
				taken += n
				return err
			})
			if err = cmp.Or(err, d.logError()); err != nil {
				return taken, err
			}
			if !done {
				time.Sleep(salvageRetry)
			}
		}
	}
	return taken, nil
}

// firstLacking returns the number and the live bytes of a table that lacks a value of from, or 0.
func (d *DB) firstLacking(from *table) (number uint64, live int64, err error) {
	s := d.acquire()
	if s == nil {
		return 0, 0, ErrClosed
	}
	defer s.release()
	it := from.reader.NewScanIter()
	defer it.Close()
	for ok := it.First(); ok; ok = it.Next() {
		if t, err := s.version.lacking(it); err != nil {
			return 0, 0, err
		} else if t != nil {
			return t.Number, t.live.Load(), nil
		}
	}
	return 0, 0, it.Err()
}

// lacking returns the table that should have the present value of an iterator but has lost it, or nil. A loss without
// a mark was repaired or accepted. It counts as a deletion, which must not be undone.
func (v *version) lacking(it entry.Iterator) (*table, error) {
	key, seq := it.Key(), it.Seq()
	if !v.lost.hasValue(key, seq) && v.lost.newestLost(key) < seq {
		return nil, nil
	}
	for t := range v.tablesFor(key) {
		r, found, _, err := t.newest(nil, key, seq, true)
		if err != nil {
			return nil, err
		} else if !found || r.seq != seq || r.kind != entry.KindRef {
			continue
		}
		ref := values.ParseRef(r.value)
		holed := v.values.of(ref.Origin)
		if holed == nil || ref.Length != len(it.Value()) {
			break
		}
		if _, has, err := holed.valueAt(key, seq); has || err != nil {
			return nil, err
		}
		return holed, nil
	}
	return nil, nil
}

// valueAt returns the value that a value table has for one operation.
func (t *table) valueAt(key []byte, seq uint64) (value []byte, found bool, err error) {
	r, found, _, err := t.newest(nil, key, seq, true)
	return r.value, found && r.seq == seq, err
}

// fillHoles replaces a holed table by one that also has the values of from which it lacks, and removes their marks.
// live is its Values.Live from before the state s, so it covers all references of that state.
func (d *DB) fillHoles(s *readState, holed, from *table, live int64) (int, error) {
	var taken []manifest.Mark
	it := compaction.NewMerge(
		d.referencedIn(holed, s.version),
		&selected{Iterator: from.reader.NewScanIter(), wants: func(it entry.Iterator) (bool, error) {
			t, err := s.version.lacking(it)
			if t == holed {
				taken = append(taken, manifest.Mark{Lo: bytes.Clone(it.Key()), Seq: it.Seq()})
			}
			return t == holed, err
		}})
	b := d.valueBuilder(s.version)
	tables, err := b.buildValues(it, true)
	if err = cmp.Or(err, it.Close()); err != nil {
		d.dropTables(tables)
		return 0, err
	}
	c := change{added: tables, inherited: []*table{holed}, isWhole: tables[0].Values.Bytes >= live}
	slices.SortFunc(taken, compareValueMarks)
	for _, m := range s.version.lost.list() {
		if _, isTaken := slices.BinarySearchFunc(taken, m, compareValueMarks); isTaken && m.IsValue() {
			c.edit.Unmarked, c.edit.Inexact = append(c.edit.Unmarked, m.ID), c.edit.Inexact.With(inexactBy(m))
		}
	}
	if err := d.apply(c); err != nil {
		return 0, err
	}
	return len(taken), nil
}
