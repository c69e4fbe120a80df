package storage

import (
	"kvstore/storage/internal/compaction"
	"kvstore/storage/internal/entry"
	"kvstore/storage/sstable"
)

// recordFilter decides which records a flush or compaction keeps. The zero value keeps all.
type recordFilter struct {
	*compaction.Filter
	// appliedRange is the sequence number of the newest range deletion up to which the filter drops
	// all deleted records.
	appliedRange uint64
	// overlay, if set, also drops the records that newer ones in the overlay hide.
	overlay *overlay
	// isSpent, if set, also drops the deletions for which it returns true.
	isSpent func(key []byte, seq uint64) (bool, error)
}

// filterOf returns the filter for one pass over the inputs of a job.
func (d *DB) filterOf(j *job, s *readState) recordFilter {
	f := d.newRecordFilter(s, s.version.flushed, j.bottom)
	if f.overlay = j.overlay; j.pass != nil {
		f.isSpent = func(key []byte, seq uint64) (bool, error) { return j.pass.isSpent(s.version, j.inputs[0], key, seq) }
	}
	return f
}

// newRecordFilter returns a filter that keeps every record that current and later readers can see,
// open snapshots included. It applies range deletions up to the sequence number upTo. Later ones
// may not be in the manifest yet. They can be lost with the log, and the records that they hide
// must then still exist.
func (d *DB) newRecordFilter(s *readState, upTo uint64, bottom bool) recordFilter {
	snapshots := d.openSnapshots()
	var ranges []sstable.RangeDel
	clean := uint64(0)
	for _, r := range s.ranges.list() {
		if r.Seq > upTo {
			break
		}
		ranges = append(ranges, sstable.RangeDel{Lo: r.Lo, Hi: r.Hi, Seq: r.Seq})
		if len(snapshots) == 0 || r.Seq <= snapshots[0] {
			clean = r.Seq
		}
	}
	return recordFilter{Filter: compaction.NewFilter(snapshots, bottom, ranges), appliedRange: clean}
}

// keeps reports whether a record must be written. The caller passes the records in order.
func (f *recordFilter) keeps(key []byte, seq uint64, kind entry.Kind) (bool, error) {
	if f.Filter != nil && !f.Keep(key, seq, kind) {
		return false, nil
	}
	if kind == entry.KindDelete && f.isSpent != nil {
		if isSpent, err := f.isSpent(key, seq); isSpent || err != nil {
			return false, err
		}
	}
	if f.overlay == nil {
		return true, nil
	}
	by, _, err := f.overlay.hidingLayer(key, seq)
	return by == layerNone, err
}
