package compaction

import (
	"bytes"
	"cmp"
	"slices"

	"kvstore/storage/internal/entry"
	"kvstore/storage/sstable"
)

// Filter drops the records of a compaction that no reader can see any more.
//
// The live snapshots divide the sequence numbers into stripes: (0, s1], (s1, s2], ..., and the
// numbers after the last snapshot. Within a stripe a reader sees either the newest record of a key
// or none, so Filter drops the others. It also drops records that a range deletion of the same
// stripe covers. It drops a deletion in the first stripe if no lower level can hold a record that
// the deletion hides.
type Filter struct {
	snapshots []uint64
	bottom    bool

	ranges []sstable.RangeDel // ordered by lower bound; not yet reached
	active []sstable.RangeDel // may cover the current key

	key    []byte
	any    bool // key is set
	stripe int  // of the last record of key, or -1 before the first
}

// NewFilter returns a filter for one pass over ordered records. snapshots are the sequence numbers
// of the live snapshots, and ranges the range deletions of all inputs. bottom is Plan.Bottom.
func NewFilter(snapshots []uint64, bottom bool, ranges []sstable.RangeDel) *Filter {
	f := &Filter{snapshots: slices.Sorted(slices.Values(snapshots)), bottom: bottom, ranges: slices.Clone(ranges)}
	slices.SortFunc(f.ranges, func(a, b sstable.RangeDel) int {
		return cmp.Or(bytes.Compare(a.Lo, b.Lo), cmp.Compare(b.Seq, a.Seq))
	})
	return f
}

// Keep reports whether a record must be written. The caller passes the records in the order of
// package entry.
func (f *Filter) Keep(key []byte, seq uint64, kind entry.Kind) bool {
	if !f.any || !bytes.Equal(f.key, key) {
		f.key, f.any, f.stripe = append(f.key[:0], key...), true, -1
		f.advance()
	}
	stripe := f.stripeOf(seq)
	if stripe == f.stripe {
		return false
	}
	for i := range f.active {
		if d := &f.active[i]; d.Covers(key, seq) && f.stripeOf(d.Seq) == stripe {
			return false
		}
	}
	f.stripe = stripe
	return !(kind == entry.KindDelete && f.bottom && stripe == 0)
}

// IsRangeDeleted follows Keep. It reports whether a range deletion covers that record.
func (f *Filter) IsRangeDeleted(seq uint64) bool {
	return slices.ContainsFunc(f.active, func(d sstable.RangeDel) bool { return d.Covers(f.key, seq) })
}

// OldestReader returns the sequence number of the oldest snapshot, or the highest possible one.
func (f *Filter) OldestReader() uint64 {
	if len(f.snapshots) == 0 {
		return entry.MaxSeq
	}
	return f.snapshots[0]
}

// advance updates the active range deletions for a new key.
func (f *Filter) advance() {
	if len(f.active) > 0 {
		f.active = slices.DeleteFunc(f.active, func(d sstable.RangeDel) bool { return bytes.Compare(d.Hi, f.key) <= 0 })
	}
	for len(f.ranges) > 0 && bytes.Compare(f.ranges[0].Lo, f.key) <= 0 {
		if bytes.Compare(f.key, f.ranges[0].Hi) < 0 {
			f.active = append(f.active, f.ranges[0])
		}
		f.ranges = f.ranges[1:]
	}
}

// stripeOf returns the number of snapshots that cannot see a sequence number.
func (f *Filter) stripeOf(seq uint64) int {
	i, _ := slices.BinarySearch(f.snapshots, seq)
	return i
}
