// Package manifest records the tables of the engine's tree, their levels, and the first log that
// recovery must replay.
//
// The state is the result of all edits. Each edit is durable before it takes effect. The edits are
// in a record log (package wal) named MANIFEST-number. The file CURRENT holds that name and is
// replaced atomically, so the switch to a new, shorter manifest is atomic too.
//
// Range deletions are stored here and not in tables: they are rare and apply to the whole tree, and
// a table that one covers completely is removed without being read. An edit adds a range deletion
// when its memtable is flushed. An edit removes it when no table holds an older record in its
// range.
//
// An edit's payload is a sequence of fields. Each is a tag byte and the values below. Integers are
// uvarints; a byte string has its length as a uvarint before it:
//
//	1 next      the next unused file number
//	2 log       the first log that recovery must replay
//	3 flushed   the last sequence number that tables hold
//	4 add       level, number, size, min seq, max seq, entries, deletes, smallest key, largest key
//	5 remove    number
//	6 range     sequence number, lower bound, upper bound
//	7 unrange   sequence number
//	8 sums      the change of the leaves' sums: length, encoding of package sum
//	9 exact     first leaf, and the leaf after the last, whose sums become exact
//	10 inexact  first leaf, and the leaf after the last, whose sums become inexact
//	11 tallies  the change of the slots' counters: length, list of package tally
//	12 add      as 4, then the bytes of the values to which the table refers
//	13 add      a value table: as 4 with level 7, then first and last origin, bytes, live bytes, 1 if holed
//	14 release  number of a value table, bytes that are no longer live
//	15 dates    the change of the calendar: length, list of package calendar
//	16 mark     id, sequence number, lower bound, upper bound of keys that lost records
//	17 unmark   id
//	18 repaired 1: repaired, writes may be lost; 2: acknowledged by the user
//	19 applied  a stream of entries, and the index up to which tables hold its effects
//
// For example, 02 03 05 07 means: replay from log 3, and remove table 7.
package manifest

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"kvstore/storage/calendar"
	"kvstore/storage/internal/sum"
	"kvstore/storage/internal/values"
	"kvstore/storage/tally"
)

// Levels is the number of levels of the tree.
const Levels = 7

// Table describes one table of the tree, or a value table.
type Table struct {
	Number uint64
	Level  int
	// Size is the file size in bytes.
	Size int64
	// MinSeq and MaxSeq are the smallest and largest sequence number of the records.
	MinSeq, MaxSeq uint64
	// Entries counts all records, and Deletes the deletions among them.
	Entries, Deletes uint64
	// Smallest and Largest are the first and the last key.
	Smallest, Largest []byte
	// Referenced is the sum of the lengths of the values to which the table refers.
	Referenced int64
	// Values describes a table of ValueLevel.
	Values values.Extent
}

// Range is a range deletion: it hides records of the keys from Lo up to and excluding Hi whose
// sequence number is below Seq.
type Range struct {
	Seq    uint64
	Lo, Hi []byte
}

// Edit is one change of the state. A number that is zero does not change the state.
type Edit struct {
	Next, Log, Flushed uint64
	Added              []Table
	Removed            []uint64
	Released           []Release
	Ranges             []Range
	Unranged           []uint64
	Marks              []Mark
	Unmarked           []uint64
	Repair             Repair
	// Sums is the change of the leaves' sums, or nil for no change.
	Sums *sum.Leaves
	// Tallies is the change of the slots' counters, or nil.
	Tallies *tally.Table
	// Dates is a list of changes of the calendar.
	Dates []byte
	// Exact and Inexact are the leaves whose sums become exact or inexact with this edit.
	Exact, Inexact sum.Set
	// Applied has the new applied indexes of streams.
	Applied map[uint16]uint64
}

const (
	tagNext byte = iota + 1
	tagLog
	tagFlushed
	tagAdd
	tagRemove
	tagRange
	tagUnrange
	tagSums
	tagExact
	tagInexact
	tagTallies

	tagDates byte = 15
)

// Append appends the edit's encoding to dst.
func (e *Edit) Append(dst []byte) []byte {
	for i, n := range [...]uint64{e.Next, e.Log, e.Flushed} {
		if n != 0 {
			dst = binary.AppendUvarint(append(dst, tagNext+byte(i)), n)
		}
	}
	for i := range e.Added {
		dst = e.Added[i].appendField(dst)
	}
	for _, n := range e.Removed {
		dst = binary.AppendUvarint(append(dst, tagRemove), n)
	}
	for _, r := range e.Released {
		dst = binary.AppendUvarint(binary.AppendUvarint(append(dst, tagRelease), r.Number), uint64(r.Bytes))
	}
	for _, r := range e.Ranges {
		dst = binary.AppendUvarint(append(dst, tagRange), r.Seq)
		dst = appendBytes(appendBytes(dst, r.Lo), r.Hi)
	}
	for _, n := range e.Unranged {
		dst = binary.AppendUvarint(append(dst, tagUnrange), n)
	}
	if e.Sums != nil {
		size := e.Sums.Size()
		dst = binary.AppendUvarint(append(dst, tagSums), uint64(size))
		dst = e.Sums.Append(slices.Grow(dst, size))
	}
	if e.Tallies != nil {
		dst = appendBytes(append(dst, tagTallies), e.Tallies.Append(nil))
	}
	if len(e.Dates) > 0 {
		dst = appendBytes(append(dst, tagDates), e.Dates)
	}
	dst = appendLeaves(appendLeaves(dst, tagExact, e.Exact), tagInexact, e.Inexact)
	return e.appendApplied(e.appendDamage(dst))
}

func appendLeaves(dst []byte, tag byte, s sum.Set) []byte {
	for _, r := range s {
		dst = binary.AppendUvarint(append(dst, tag), uint64(r.Lo))
		dst = binary.AppendUvarint(dst, uint64(r.Hi))
	}
	return dst
}

func (t *Table) append(dst []byte) []byte {
	for _, n := range [...]uint64{uint64(t.Level), t.Number, uint64(t.Size), t.MinSeq, t.MaxSeq, t.Entries, t.Deletes} {
		dst = binary.AppendUvarint(dst, n)
	}
	return appendBytes(appendBytes(dst, t.Smallest), t.Largest)
}

func appendBytes(dst, b []byte) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(b))), b...)
}

// unknownField is the error for a field that only a newer release defines. The record's checksum is
// correct.
type unknownField struct{ tag byte }

func (e *unknownField) Error() string { return fmt.Sprintf("the edit has the unknown field %d", e.tag) }

// Decode decodes an edit. Its byte strings are copies.
func Decode(payload []byte) (Edit, error) {
	d := decoder{rest: payload}
	var e Edit
	for len(d.rest) > 0 && !d.failed {
		tag := d.rest[0]
		d.rest = d.rest[1:]
		switch tag {
		case tagNext:
			e.Next = d.uvarint()
		case tagLog:
			e.Log = d.uvarint()
		case tagFlushed:
			e.Flushed = d.uvarint()
		case tagAdd, tagAddReferring, tagAddValues:
			e.Added = append(e.Added, d.table(tag))
		case tagRelease:
			e.Released = append(e.Released, Release{Number: d.uvarint(), Bytes: d.size()})
		case tagRemove:
			e.Removed = append(e.Removed, d.uvarint())
		case tagRange:
			e.Ranges = append(e.Ranges, Range{Seq: d.uvarint(), Lo: d.bytes(), Hi: d.bytes()})
		case tagUnrange:
			e.Unranged = append(e.Unranged, d.uvarint())
		case tagSums:
			e.Sums = d.sums()
		case tagTallies:
			if e.Tallies = new(tally.Table); !e.Tallies.Apply(d.bytes()) {
				d.failed = true
			}
		case tagDates:
			if e.Dates = d.bytes(); !calendar.Valid(e.Dates) {
				d.failed = true
			}
		case tagExact:
			e.Exact = append(e.Exact, d.leaves())
		case tagInexact:
			e.Inexact = append(e.Inexact, d.leaves())
		case tagApplied:
			e.decodeApplied(&d)
		default:
			if !e.decodeDamage(tag, &d) {
				return Edit{}, &unknownField{tag}
			}
		}
	}
	if d.failed {
		return Edit{}, errors.New("the edit does not decode")
	}
	return e, nil
}

// decoder consumes values from the front of rest. After a failure it returns zeros.
type decoder struct {
	rest   []byte
	failed bool
}

func (d *decoder) uvarint() uint64 {
	n, size := binary.Uvarint(d.rest)
	if size <= 0 {
		d.failed, d.rest = true, nil
		return 0
	}
	d.rest = d.rest[size:]
	return n
}

func (d *decoder) bytes() []byte {
	n := d.uvarint()
	if n > uint64(len(d.rest)) {
		d.failed, d.rest = true, nil
		return nil
	}
	b := append([]byte{}, d.rest[:n]...)
	d.rest = d.rest[n:]
	return b
}

func (d *decoder) sums() *sum.Leaves {
	l, err := sum.Decode(d.bytes())
	if err != nil {
		d.failed = true
	}
	return l
}

func (d *decoder) leaves() sum.Range {
	lo, hi := d.uvarint(), d.uvarint()
	if lo >= hi || hi > sum.Count {
		d.failed = true
		return sum.Range{}
	}
	return sum.Range{Lo: uint32(lo), Hi: uint32(hi)}
}
