package storage

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"kvstore/storage/internal/entry"
	"kvstore/storage/internal/values"
	"kvstore/storage/manifest"
)

// The keys of a value table lie all over the key space. So its losses are not marked as ranges: each reference
// without a value gets a mark of its own (manifest.ValueMark).

func compareValueMarks(a, b manifest.Mark) int {
	return cmp.Or(bytes.Compare(a.Lo, b.Lo), cmp.Compare(a.Seq, b.Seq))
}

// hasValue reports whether the value of a record is marked as lost.
func (s *lostSet) hasValue(key []byte, seq uint64) bool {
	if s == nil {
		return false
	}
	_, found := slices.BinarySearchFunc(s.values, manifest.Mark{Lo: key, Seq: seq}, compareValueMarks)
	return found
}

// referrers returns those tables of the levels that may refer to a value table.
func referrers(tree [][]*table, to manifest.Table) []*table {
	return slices.DeleteFunc(slices.Concat(tree...), func(t *table) bool {
		isOfItsTime := t.MinSeq <= to.MaxSeq && to.MinSeq <= t.MaxSeq
		return t.Referenced == 0 || !isOfItsTime
	})
}

// referencedBlocks returns the blocks of a value table that reads find without its index, in the order of the file.
func (d *DB) referencedBlocks(tree [][]*table, of manifest.Table) (blocks []values.Block, err error) {
	for _, t := range referrers(tree, of) {
		if d.closing() {
			return nil, ErrClosed
		}
		it := t.reader.NewSalvage(d.probeDevice)
		for ok := it.First(); ok; ok = it.Next() {
			if ref := values.ParseRef(it.Value()); it.Kind() == entry.KindRef && ref.Origin == of.Number {
				blocks = append(blocks, ref.Block)
			}
		}
		if err := it.Close(); err != nil {
			return nil, fmt.Errorf("find the blocks of values: %w", err)
		}
	}
	slices.SortFunc(blocks, func(a, b values.Block) int { return cmp.Compare(a.Offset, b.Offset) })
	return slices.Compact(blocks), nil
}

// valueLoss is what a value table has lost.
type valueLoss struct {
	of   manifest.Table
	keys rangeList // within which values may be lost
	rest *table    // has its readable values
}

// markValues returns the marks for a loss. It reads those tables of the levels that may refer to the lost values.
func (d *DB) markValues(tree [][]*table, l valueLoss) (marks []manifest.Mark, err error) {
	for _, t := range referrers(tree, l.of) {
		if len(l.keys.touching(t.Smallest, successor(t.Largest))) == 0 {
			continue
		}
		if d.closing() {
			return nil, ErrClosed
		}
		if marks, err = d.appendValueMarks(marks, t, l); err != nil {
			return nil, fmt.Errorf("find the keys of lost values: %w", err)
		}
	}
	return marks, nil
}

// appendValueMarks appends the marks for the references of one table. Those that newer records hide count too:
// a snapshot may see them, and a crash may undo the newer record.
func (d *DB) appendValueMarks(marks []manifest.Mark, t *table, l valueLoss) ([]manifest.Mark, error) {
	it := t.reader.NewSalvage(d.probeDevice)
	defer it.Close()
	for ok := it.First(); ok; ok = it.Next() {
		if it.Kind() != entry.KindRef || !l.of.Values.Has(values.ParseRef(it.Value()).Origin) {
			continue
		}
		key, seq, end := it.Key(), it.Seq(), successor(it.Key())
		if len(l.keys.touching(key, end)) == 0 {
			continue
		}
		if r, found, _, err := l.rest.newest(nil, key, seq, true); err != nil {
			return nil, err
		} else if !found || r.seq != seq {
			m := d.newMark(key, end, seq)
			m.ID |= manifest.ValueMark
			marks = append(marks, m)
		}
	}
	for _, unread := range it.Lost { // any of these keys may refer to a lost value
		marks = append(marks, d.newMark(unread.Lo, unread.Hi, l.of.MaxSeq))
	}
	return marks, it.Err()
}

// successor returns the first key after key.
func successor(key []byte) []byte { return append(bytes.Clone(key), 0) }

// LostValue is a key whose value was in the damaged part of a value table.
type LostValue struct {
	Key []byte
	// Replaced reports that the key was written or deleted since, so that it can be read.
	Replaced bool
	// Restored reports that the key has a value with the head of the lost one again. It implies Replaced.
	Restored bool

	mark uint64
}

// LostValues returns the lost values from lo up to and excluding hi, in key order. A key may have several. They are a
// part of Lost. It leaves out keys that may have lost whole records too.
func (d *DB) LostValues(lo, hi []byte) (lost []LostValue) {
	s := d.acquire()
	if s == nil {
		return nil
	}
	defer s.release()
	l := s.version.lost
	if l == nil {
		return nil
	}
	first, _ := slices.BinarySearchFunc(l.values, manifest.Mark{Lo: lo}, compareValueMarks)
	var value []byte
	for _, m := range l.values[first:] {
		if bytes.Compare(m.Lo, hi) >= 0 {
			break
		}
		if l.newestLost(m.Lo) == 0 {
			now, found, err := d.Get(value[:0], m.Lo)
			isRestored := err == nil && found && s.hadHead(m, now)
			value, lost = now, append(lost, LostValue{Key: m.Lo, Replaced: err == nil, Restored: isRestored, mark: m.ID})
		}
	}
	return lost
}

// hadHead reports whether a lost value had the head of another one. It is false once the tree has dropped the reference.
func (s *readState) hadHead(lost manifest.Mark, value []byte) bool {
	heads := s.db.options.Heads
	for t := range s.version.tablesFor(lost.Lo) {
		r, found, _, _ := t.newest(nil, lost.Lo, lost.Seq, true) // after an error the value counts as another one
		if found && r.seq == lost.Seq && r.kind == entry.KindRef {
			return heads != nil && bytes.Equal(values.ParseRef(r.value).Head, heads.AppendHead(nil, lost.Lo, value))
		}
	}
	return false
}

// ClearReplaced removes the marks of those values that are Replaced, after it has made their replacements durable.
func (d *DB) ClearReplaced(lost []LostValue) error {
	if err := d.Sync(); err != nil {
		return err
	}
	if err := d.enter(); err != nil {
		return err
	}
	defer d.background.Done()
	return d.editMarks(func(_ map[uint64]manifest.Mark, e *manifest.Edit) {
		for _, v := range lost {
			if v.Replaced {
				e.Unmarked = append(e.Unmarked, v.mark)
			}
		}
	})
}
