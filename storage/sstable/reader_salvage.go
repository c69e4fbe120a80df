package sstable

import (
	"bytes"
	"errors"
	"slices"

	"kvstore/storage/corrupt"
	"kvstore/storage/internal/entry"
	"kvstore/storage/internal/values"
)

// Lost is a part of a table that cannot be read. It may have held records of the keys from Lo up to
// and excluding Hi.
type Lost struct {
	Damage *corrupt.Error
	Lo, Hi []byte
}

// Salvage iterates over the readable records of a damaged table, forward only and without the
// cache. Only First and Next may be used to move. Lost lists the parts skipped so far.
type Salvage struct {
	Iter
	Lost []Lost
	// Known, if set, is called where both a partition and one of its data blocks are damaged. It returns data blocks
	// of the table in the order of the file. Lost still lists their keys, because there may have been other blocks.
	Known func() ([]values.Block, error)
}

// NewSalvage returns an iterator over the readable records of the table. probe tests the device, as vfs.ProbeDevice
// does. Its error ends the iteration, so that Lost has nothing that an outage hides. It may be nil if the caller gives
// up no data.
func (r *Reader) NewSalvage(probe func() error) *Salvage {
	s := &Salvage{Iter: Iter{r: r, inTop: -1}}
	s.scan = &scan{r: r, probe: probe, noReadAhead: r.openError != nil} // such a file may end early
	return s
}

// First implements entry.Iterator.
func (s *Salvage) First() bool { return s.r.top.n > 0 && s.firstReadable(0, 0) }

// Next implements entry.Iterator.
func (s *Salvage) Next() bool {
	if s.err != nil {
		return false
	}
	if s.inData+1 < s.data.n && s.setReadableRow(s.inData+1) {
		return true
	}
	return s.err == nil && s.firstReadable(s.inTop, s.inPart+1)
}

// firstReadable moves to the first readable record at or after a data block of a partition.
func (s *Salvage) firstReadable(top, part int) bool {
	for ; top < s.r.top.n; top, part = top+1, 0 {
		if !s.skipDamage(s.loadPartition(top), top, -1) && !s.rebuildIndex(top) {
			if s.err != nil {
				return false
			}
			continue
		}
		for ; part < s.part.index.n; part++ {
			if s.skipDamage(s.loadData(part), top, part) && s.setReadableRow(0) {
				return true
			}
			if s.err != nil {
				return false
			}
		}
	}
	return false
}

// rebuildIndex replaces a damaged partition by an index of the data blocks that can be found without it, and reports
// whether there are any. It narrows or removes the last element of Lost, which is that partition.
func (s *Salvage) rebuildIndex(top int) (ok bool) {
	if s.err != nil {
		return false
	}
	w, err := s.r.walkPartition(top, s.scan.probe)
	if err != nil {
		return s.fail(err)
	}
	if last := len(s.Lost) - 1; w.isComplete() {
		s.Lost = s.Lost[:last]
	} else {
		if w.entries > 0 {
			s.Lost[last].Lo = w.last.key // its older versions may follow
		}
		if err := s.addKnown(w, s.Lost[last].Lo); err != nil {
			return s.fail(err)
		}
	}
	if len(w.index.rows) > 0 {
		s.part.index, ok = parseBlock(w.index.finish(nil))
		s.inTop, s.partAt = top, s.r.parts[top].at
	}
	return ok
}

// addKnown adds the Known blocks that a walk has not reached to its index. One separator serves for all, because Lost
// has all their keys.
func (s *Salvage) addKnown(w *walk, separator []byte) error {
	if s.Known == nil {
		return nil
	}
	known, err := s.Known()
	for _, b := range known {
		if w.at <= b.Offset && b.Offset < w.end {
			w.index.add(separator, 0, entry.KindSet, appendHandle(nil, handle{b.Offset, b.Length}))
		}
	}
	return err
}

// setReadableRow moves to a row of the current block. If the row cannot be read or is out of order,
// the rest of the block counts as lost.
func (s *Salvage) setReadableRow(at int) bool {
	before, seq := bytes.Clone(s.key), s.row.seq
	ordered := s.inTop >= 0 && at > 0
	if !s.setRow(at) {
		s.skipDamage(false, s.inTop, s.inPart)
		return false
	}
	if c := bytes.Compare(before, s.key); ordered && (c > 0 || c == 0 && seq <= s.row.seq) {
		s.skipDamage(s.damage(s.dataAt, "records are not in order"), s.inTop, s.inPart)
		return false
	}
	return true
}

// skipDamage returns ok. If ok is false because of damage, try adds the part to Lost and clears the
// error.
func (s *Salvage) skipDamage(ok bool, top, part int) bool {
	if ok {
		return true
	}
	damage, is := damageOf(s.err)
	if !is {
		return false
	}
	s.err = nil
	lo, hi := s.r.keysOf(top, part, &s.part.index)
	s.Lost = append(s.Lost, Lost{damage, lo, hi})
	return false
}

// keysOf returns the bounds of the keys in a data block, or in a whole partition if part is -1. A
// separator can be a key whose versions continue in the next block, so it counts for both blocks.
func (r *Reader) keysOf(top, part int, index *block) (lo, hi []byte) {
	lo, hi = r.info.Smallest, r.info.Largest
	if top > 0 {
		lo = separatorAt(&r.top, top-1, lo)
	}
	if part > 0 {
		lo = separatorAt(index, part-1, lo)
	}
	if end := separatorAt(&r.top, top, hi); bytes.Compare(end, hi) < 0 {
		hi = end
	}
	if part >= 0 {
		if end := separatorAt(index, part, hi); bytes.Compare(end, hi) < 0 {
			hi = end
		}
	}
	return bytes.Clone(lo), append(bytes.Clone(hi), 0)
}

// separatorAt returns the key of an index row, or the default if the row cannot be read.
func separatorAt(index *block, at int, or []byte) []byte {
	v, ok := index.row(at)
	if !ok {
		return or
	}
	return slices.Concat(index.prefix, v.suffix)
}

var _ entry.Iterator = (*Salvage)(nil)

// damageOf returns the *corrupt.Error that err wraps, if any.
func damageOf(err error) (*corrupt.Error, bool) { return errors.AsType[*corrupt.Error](err) }
