package sstable

import (
	"bytes"
	"errors"
	"slices"

	"kvstore/storage/corrupt"
	"kvstore/storage/entry"
	"kvstore/storage/values"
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
	// Known, if set, is called for a damaged partition. It returns data blocks of the table in the order of the file,
	// and those are read without their index. Lost still lists the partition, which may have had other blocks.
	Known func() ([]values.Block, error)
}

// NewSalvage returns an iterator over the readable records of the table.
func (r *Reader) NewSalvage() *Salvage {
	s := &Salvage{Iter: Iter{r: r, inTop: -1}}
	s.scan = &scan{r: r}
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
		if !s.skipDamage(s.loadPartition(top), top, -1) && !s.indexKnown(top) {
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

// indexKnown puts an index of the Known blocks in the place of a damaged partition, and reports whether it has any.
func (s *Salvage) indexKnown(top int) (ok bool) {
	if s.err != nil || s.Known == nil {
		return false
	}
	known, err := s.Known()
	if err != nil {
		return s.fail(err)
	}
	start, at := uint64(0), s.r.parts[top].at
	if top > 0 {
		start = s.r.parts[top-1].at.offset
	}
	separator, _ := s.r.keysOf(top, -1, nil) // any key of the partition serves, since Lost has them all
	var index blockBuilder
	for _, b := range known {
		if start <= b.Offset && b.Offset < at.offset {
			index.add(separator, 0, entry.KindSet, appendHandle(nil, handle{b.Offset, b.Length}))
		}
	}
	if len(index.rows) > 0 {
		s.part.index, ok = parseBlock(index.finish(nil))
		s.inTop, s.partAt = top, at
	}
	return ok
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
