package storage

import (
	"bytes"
	"math"
	"slices"
	"time"

	"kvstore/storage/internal/compaction"
	"kvstore/storage/internal/values"
	"kvstore/storage/vary"
)

// sweep empties some value tables; see package values. It passes the levels from the top, and each in key order, with
// one job at a time. It merges the upper levels down, so that hidden references go. In the last level it rewrites
// each table with new references (mover).
//
// Nothing of it is stored. After a start or a failure the next sweep chooses the same tables, which have only become
// sparser, and passes over the tables of the tree that no longer refer to them.
//
// The compactor's mutex guards all fields but chosen, which does not change.
type sweep struct {
	chosen map[uint64]bool // by the number of the table
	// seq is the last operation that may refer to them.
	seq uint64
	// No table above level refers to them, and no record of that level before position.
	level    int
	position []byte
	// hadTurn says that the last choice between the sweep and merges was for the sweep.
	hadTurn bool
}

const (
	// sweepLead is the number of bytes that an overdue sweep handles for each one that is written. It may not simply go
	// before all merges, as a collection does: much of its space returns only at its end, and writers would stop until
	// then. So it delays them, and takes turns with merges.
	sweepLead = 3
	// dropsSettle is the time after the last dropped value from which such values count. Partitions leave in series.
	dropsSettle = 3 * time.Second
)

// sorts reports whether long values are kept in the order of their keys. Within the memory their order costs nothing.
func (d *DB) sorts(v *version) bool {
	return v.exceeds(int64(vary.SortedFrom.Or(int(d.options.Memory))), valueLevel)
}

// noteDrop follows a change of the tree in which range deletions have dropped references.
func (c *compactor) noteDrop() {
	c.lastDrop.Store(time.Now().UnixNano())
	time.AfterFunc(dropsSettle, c.notify)
}

// pickSweep returns the next job of a sweep, or nil, and whether collections have to wait. It begins and ends sweeps.
// The caller holds the compactor's mutex.
func (d *DB) pickSweep(s *readState, l compaction.Levels, files values.Files, o values.Options) (_ *job, isSweeping bool) {
	c := &d.compactor
	if slices.ContainsFunc(c.running, func(j *job) bool { return j.sweep != nil }) {
		return nil, true
	}
	if c.sweep != nil && c.sweep.hasChosenAny(s.version, d.salvager.pending(), d.pinningOf(s.version)) {
		c.sweep = nil
	}
	if d.separates.Load() == nil || d.lowOnSpace(s) {
		c.sweep = nil
	} else if c.sweep == nil {
		c.sweep = d.newSweep(s.version, files, o)
	}
	if c.sweep == nil {
		return nil, false
	}
	j, isOver := d.nextStep(c.sweep, s.version, l)
	if j != nil && !d.hasRoomFor(j) {
		c.sweep = nil
		return nil, false
	}
	if isOver {
		for _, t := range s.version.values {
			t.leftover = t.leftover || c.sweep.chosen[t.Number]
		}
		c.sweep = nil
		c.notify() // the next one may be due
	}
	return j, true
}

// hasChosenAny reports whether one of the chosen tables has become damaged or pinned.
func (w *sweep) hasChosenAny(v *version, damaged map[uint64]bool, p pinning) bool {
	return slices.ContainsFunc(v.values, func(t *table) bool { return w.chosen[t.Number] && (damaged[t.Number] || p.pins(t)) })
}

// newSweep returns the sweep that is due, or nil.
func (d *DB) newSweep(v *version, files values.Files, o values.Options) *sweep {
	so := values.SweepOptions{Options: o, Sorts: d.sorts(v), Tree: v.levelBytes()}
	so.Room = d.freeSpace() - d.lowSpace(v) - d.mergeMargin()
	so.Room -= so.Room / (lowShare + 1) // lowSpace grows with the new tables
	chosen := files.Sweep(so)
	if len(chosen) == 0 {
		return nil
	}
	w := &sweep{chosen: map[uint64]bool{}, seq: v.flushed}
	for _, i := range chosen {
		w.chosen[v.values[i].Number] = true
	}
	d.logger.Debug().Int("tables", len(chosen)).Int("of", len(files)).Msg("a sweep of value tables begins")
	return w
}

// nextStep returns the job for the next table of the tree, or nil while other jobs have it.
func (d *DB) nextStep(w *sweep, v *version, l compaction.Levels) (_ *job, isOver bool) {
	open := d.compactor.openLevels(l)
	for ; w.level < levels; w.level, w.position = w.level+1, nil {
		merges := w.level < len(open)-1
		i := slices.IndexFunc(v.levels[w.level], func(t *table) bool {
			return t.MinSeq <= w.seq && (merges || t.Referenced > 0) && bytes.Compare(t.Largest, w.position) >= 0
		})
		if i < 0 {
			continue
		}
		t, j := v.levels[w.level][i], (*job)(nil)
		if !merges && !l[w.level][i].Busy {
			j = d.newMove(w, t)
		} else if p, ok := compaction.PickTable(open, w.level, i, d.pickOptions(v)); ok {
			j = d.newJob(v, &p)
			j.bottom = j.bottom && len(open) == levels
		} else {
			return nil, false
		}
		if j.sweep, j.paced = w, true; w.level > 0 { // the tables of level 0 have no order by key
			j.resume = successor(t.Largest)
		}
		return j, false
	}
	return nil, true
}

// newMove returns the job that rewrites a table of the sweep's level in place, with new references.
func (d *DB) newMove(w *sweep, t *table) *job {
	// Level 0 may wait for the job. But each one rewrites the whole table, however few values it moves.
	const memtables, tables = 8, 4
	most := min(max(memtables*d.options.MemtableSize, tables*t.Size), math.MaxInt32)
	return &job{
		inputs: []*table{t}, level: w.level, upper: 1, output: w.level,
		cutter: compaction.NewCutter(&compaction.Plan{}, 2*(t.Size+t.Referenced/referencedShare)),
		mover:  &mover{chosen: w.chosen, most: int64(vary.SweepStep.Or(int(most)))},
	}
}

// endStep follows a job of the sweep. The caller holds the compactor's mutex.
func (c *compactor) endStep(j *job, err error) {
	w := j.sweep
	if err != nil {
		c.sweep = nil
		return
	}
	if w.position = j.resume; j.mover != nil && j.mover.stoppedAt != nil {
		w.position = j.mover.stoppedAt
	}
}

// takesTurn reports whether the sweep's next job goes before merges. It may while garbage is due, and while merges have
// the time to pause: under steady writes they would otherwise stretch until one is always due.
func (w *sweep) takesTurn(may bool) bool {
	w.hadTurn = may && !w.hadTurn
	return w.hadTurn
}
