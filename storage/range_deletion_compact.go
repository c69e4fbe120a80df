package storage

import (
	"bytes"
	"errors"
	"slices"

	"kvstore/storage/internal/compaction"
	"kvstore/storage/manifest"
)

// minDropShare determines when a range deletion triggers a flush: when the tables that it covers
// have at least 1/minDropShare of a memtable's size. The tables can be removed only after the
// manifest has the deletion, which may otherwise take hours.
const minDropShare = 16

// requestDropFlush requests a flush of the memtable if a new range deletion covers enough tables.
func (d *DB) requestDropFlush(lo, hi []byte) {
	s := d.acquire()
	if s == nil {
		return
	}
	defer s.release()
	covered := int64(0)
	for _, t := range slices.Concat(s.version.levels[:]...) {
		if bytes.Compare(lo, t.Smallest) <= 0 && bytes.Compare(t.Largest, hi) < 0 {
			covered += t.weight()
		} else if t.overlapsRange(lo, hi) {
			covered += t.Referenced // its rewrite costs little
		}
	}
	if covered >= d.options.MemtableSize/minDropShare {
		d.cleaner.dropPending.Store(true)
		d.cleaner.notify()
	}
}

// flushForDrop rotates the memtable for range deletions, also on a full disk. One flush serves all
// range deletions that arrived before it, because the end of each flush notifies the cleaner.
func (d *DB) flushForDrop() {
	if !d.cleaner.dropPending.Load() {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	broken := d.refused != nil && !errors.Is(d.refused, ErrFull)
	if broken || !d.mayRotate() || len(d.state.Load().immutable) > 0 {
		return
	}
	d.cleaner.dropPending.Store(false)
	if d.active.last != 0 {
		d.rotate()
	}
}

// chooseCovered picks value tables without references, or tables that a range deletion covers
// completely. If there are none, it picks range deletions that no longer hide any record.
func (d *DB) chooseCovered(s *readState, l compaction.Levels) (*job, bool) {
	if j, ok := d.chooseUnreferenced(s); ok {
		return j, true
	}
	snapshots := d.openSnapshots()
	var done []uint64
	for _, r := range s.ranges.list() {
		if !droppable(s, r, snapshots) {
			continue
		}
		j := job{discard: true}
		for _, f := range compaction.Covered(l, r.Lo, r.Hi, r.Seq, snapshots) {
			j.inputs = append(j.inputs, s.version.tableByNumber(f.Num))
		}
		if len(j.inputs) > 0 {
			return &j, true
		}
		if !s.version.holdsOlder(r) && !l.AnyBusy() {
			done = append(done, r.Seq)
		}
	}
	return &job{unranged: done}, len(done) > 0
}

// chooseRewrite picks a table with records that a range deletion hides, to rewrite it without them.
func (d *DB) chooseRewrite(s *readState, l compaction.Levels) (*job, bool) {
	snapshots := d.openSnapshots()
	for _, r := range s.ranges.list() {
		if !droppable(s, r, snapshots) {
			continue
		}
		for level, files := range l {
			for i, f := range files {
				if t := s.version.levels[level][i]; !f.Busy && t.holdsOlder(r) {
					cutter := compaction.NewCutter(&compaction.Plan{}, d.tableSize(s.version.weights[level]))
					return &job{inputs: []*table{t}, level: level, upper: 1, output: level, cutter: cutter}, true
				}
			}
		}
	}
	return nil, false
}

// droppable reports whether the records that a range deletion hides can be dropped: all older
// operations are in tables, the deletion is in the manifest, and no snapshot sees the records.
func droppable(s *readState, r manifest.Range, snapshots []uint64) bool {
	if len(snapshots) > 0 && snapshots[0] < r.Seq {
		return false
	}
	// The memtables begin after the last flushed operation.
	return s.version.flushed >= r.Seq
}

// holdsOlder reports whether the table may hold records that r hides.
func (t *table) holdsOlder(r manifest.Range) bool {
	return t.MinSeq < r.Seq && t.appliedRange < r.Seq && t.overlapsRange(r.Lo, r.Hi)
}

// holdsOlder reports whether any table may hold records that r hides.
func (v *version) holdsOlder(r manifest.Range) (holds bool) {
	v.eachTable(func(t *table) { holds = holds || t.Level != valueLevel && t.holdsOlder(r) })
	return holds
}

// tableByNumber returns the version's table with that number, or nil.
func (v *version) tableByNumber(number uint64) *table {
	t, _ := v.tableAndLevel(number)
	return t
}
