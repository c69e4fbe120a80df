package storage

import (
	"bytes"
	"cmp"

	"kvstore/storage/internal/compaction"
	"kvstore/storage/internal/entry"
	"kvstore/storage/internal/values"
	"kvstore/storage/manifest"
)

// takeBackRecords writes the records that quarantined tables of the tree have lost again, unless their keys have newer
// ones. It returns their number. They become new operations, because their place in the levels is gone.
func (d *DB) takeBackRecords(q quarantined) (taken int, err error) {
	s := d.acquire()
	if s == nil {
		return 0, ErrClosed
	}
	defer s.release()
	// The writes below carry no changes of the sums.
	if err := d.editMarks(func(marks map[uint64]manifest.Mark, e *manifest.Edit) {
		for _, m := range marks {
			e.Inexact = e.Inexact.With(inexactBy(m))
		}
	}); err != nil {
		return 0, err
	}
	var sources []entry.Iterator
	for _, t := range q.tree {
		lost := s.version.lost.lostBy(t)
		sources = append(sources, &selected{Iterator: t.reader.NewScanIter(), wants: func(it entry.Iterator) (bool, error) {
			return len(lost.touching(it.Key(), successor(it.Key()))) > 0, nil
		}})
	}
	it := compaction.NewMerge(sources...)
	var last []byte
	for ok := it.First(); ok && err == nil; ok = it.Next() {
		if last != nil && bytes.Equal(last, it.Key()) {
			continue // an older record
		}
		last = append(last[:0], it.Key()...)
		var isWritten bool
		if isWritten, err = d.writeAgain(s, q, it); isWritten {
			taken++
		}
	}
	return taken, cmp.Or(err, it.Err(), it.Close(), d.Sync())
}

// lostBy returns the ranges that the salvage of a table has marked, and that are still marked.
func (s *lostSet) lostBy(t *table) rangeList {
	var ranges []Range
	for _, m := range s.list() {
		isWithin := bytes.Compare(t.Smallest, m.Lo) <= 0 && bytes.Compare(m.Hi, successor(t.Largest)) <= 0
		if isWithin && m.Seq == t.MaxSeq && !m.IsValue() {
			ranges = append(ranges, Range{m.Lo, m.Hi})
		}
	}
	return newRangeList(ranges)
}

// writeAgain writes the present record of an iterator if the state has nothing as new for its key.
func (d *DB) writeAgain(s *readState, q quarantined, it entry.Iterator) (isWritten bool, _ error) {
	key, r := it.Key(), record{value: it.Value(), kind: it.Kind(), seq: it.Seq()}
	remaining, _, err := s.newest(nil, key, entry.MaxSeq, true)
	if err != nil || max(remaining.seq, s.ranges.newest(key, entry.MaxSeq)) >= r.seq {
		return false, ignoreIf(err == d.lostError(), err)
	}
	if r.kind == entry.KindRef {
		if r, err = q.resolve(s, key, r); err != nil {
			return false, err
		}
	}
	if r.kind == kindSet {
		_, err = d.Set(key, r.value)
	} else {
		_, err = d.Delete(key)
	}
	if err == nil {
		err = d.Commit()
	}
	return err == nil && r.kind == kindSet, err
}

// resolve returns the record for a reference that the tree has lost. If a collection has dropped the value since, that
// is a deletion, as for any lost value.
func (q quarantined) resolve(s *readState, key []byte, ref record) (record, error) {
	sources := q.values
	if t := s.version.values.of(values.ParseRef(ref.value).Origin); t != nil {
		sources = append([]*table{t}, sources...)
	}
	for _, t := range sources {
		if ref.seq < t.MinSeq || ref.seq > t.MaxSeq {
			continue
		}
		if value, found, err := t.valueAt(key, ref.seq); found || err != nil {
			return record{value: value, kind: kindSet}, err
		}
	}
	return record{kind: entry.KindDelete}, nil
}
