package storage

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sort"

	"kvstore/storage/corrupt"
	"kvstore/storage/internal/entry"
	"kvstore/storage/internal/values"
	"kvstore/storage/manifest"
)

// valueLevel is the level of a value table; see package values.
const valueLevel = manifest.ValueLevel

// SeparateIf selects the records whose values flushes, compactions and ingests put into value tables. It needs
// Options.Heads. wanted must be quick, and not call the engine. Releases before 0.5.0 cannot read such tables.
func (d *DB) SeparateIf(wanted func(key, value []byte) bool) {
	if wanted == nil || d.options.Heads == nil {
		d.separates.Store(nil)
	} else {
		d.separates.Store(&wanted)
		d.compactor.notify() // a sweep may be due
	}
}

// valueTables are the value tables of a version, ordered by origin.
type valueTables []*table

// of returns the table that has an origin, or nil.
func (all valueTables) of(origin uint64) *table {
	i := sort.Search(len(all), func(i int) bool { return all[i].Values.Last >= origin })
	if i == len(all) || !all[i].Values.Has(origin) {
		return nil
	}
	return all[i]
}

// extent returns the extent of a value table, with its present live bytes.
func (t *table) extent() values.Extent {
	e := t.Values
	e.Live = t.live.Load()
	return e
}

// weight returns the size of a table together with the values to which it refers. The tree takes its shape from
// weights, so an obsolete value meets its replacement as soon as it would within the tree.
func (t *table) weight() int64 { return t.Size + t.Referenced }

// resolve returns the record for which a Ref stands. The value replaces the Ref, which begins at an offset of r.value.
func (s *readState) resolve(offset int, key []byte, r record, io bool) (_ record, ready bool, _ error) {
	dst, seq, ref := r.value[:offset], r.seq, values.ParseRef(r.value[offset:])
	if !io && ref.Length > maxTryGetValue {
		return record{value: dst}, false, nil
	}
	t := s.version.values.of(ref.Origin)
	if t == nil {
		return record{value: dst}, true, corrupt.New(s.db.dir, 0, "no table has the values of table %d", ref.Origin)
	}
	switch r, found, ready, err := t.value(ref, dst, key, seq, io); {
	case !ready || err != nil:
		return record{value: dst}, ready, err
	case found && r.seq == seq:
		return r, true, nil
	case s.version.lost.hasValue(key, seq):
		return record{value: dst}, true, s.db.lostError()
	case t.Values.Holed:
		return record{value: dst, kind: entry.KindDelete, seq: seq}, true, nil
	}
	return record{value: dst}, true, corrupt.New(s.db.name(tableName(t.Number)), 0, "the value of operation %d is missing", seq)
}

// value is newest for the value of a Ref, in the table that has its origin.
func (t *table) value(ref values.Ref, dst, key []byte, seq uint64, io bool) (r record, found, ready bool, err error) {
	if t.Number != ref.Origin {
		return t.newest(dst, key, seq, io)
	}
	r.kind = entry.KindSet
	if r.value, r.seq, found, ready, err = t.reader.GetIn(ref.Block, dst, key, seq, io); err != nil {
		err = fmt.Errorf("get: %w", err)
	}
	return r, found, ready, err
}

// isSure reports whether a Ref is known to have its value, so that its head is valid.
func (all valueTables) isSure(ref values.Ref) bool {
	t := all.of(ref.Origin)
	return t != nil && !t.Values.Holed
}

// releases holds the bytes of the Refs that leave the tree, by origin.
type releases map[uint64]release

// release has such bytes, and the part of them that range deletions have dropped.
type release struct{ bytes, dropped int64 }

// note notes a record that leaves the tree.
func (r *releases) note(it entry.Iterator, isRangeDeleted bool) {
	if it.Kind() != entry.KindRef {
		return
	}
	if *r == nil {
		*r = releases{}
	}
	ref := values.ParseRef(it.Value())
	sum := (*r)[ref.Origin]
	if sum.bytes += int64(ref.Length); isRangeDeleted {
		sum.dropped += int64(ref.Length)
	}
	(*r)[ref.Origin] = sum
}

// noteAll notes all records of tables that a range deletion covers.
func (r *releases) noteAll(tables []*table) error {
	for _, t := range tables {
		if t.Referenced == 0 {
			continue
		}
		it := t.reader.NewScanIter()
		for ok := it.First(); ok; ok = it.Next() {
			r.note(it, true)
		}
		if err := it.Close(); err != nil {
			return fmt.Errorf("read the references of a table: %w", err)
		}
	}
	return nil
}

// byTable adds the bytes up for the tables that hold these origins now.
func (r releases) byTable(all valueTables) (sums []manifest.Release) {
	for _, origin := range slices.Sorted(maps.Keys(r)) {
		t := all.of(origin)
		if t == nil {
			continue
		}
		if n := len(sums); n == 0 || sums[n-1].Number != t.Number {
			sums = append(sums, manifest.Release{Number: t.Number})
		}
		sums[len(sums)-1].Bytes += r[origin].bytes
	}
	return sums
}

// release takes the bytes off the tables. A version that still has the Refs keeps its own tables, whatever becomes
// of these. It reports whether range deletions have dropped some.
func (all valueTables) release(r releases) (someDropped bool) {
	for origin, sum := range r {
		if t := all.of(origin); t != nil {
			t.live.Store(max(t.live.Load()-sum.bytes, 0))
			t.dropped.Add(sum.dropped)
			someDropped = someDropped || sum.dropped > 0
		}
	}
	return someDropped
}

func (all valueTables) sort() {
	slices.SortFunc(all, func(a, b *table) int { return cmp.Compare(a.Values.First, b.Values.First) })
}
