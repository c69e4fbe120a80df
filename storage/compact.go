package storage

import (
	"bytes"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kvstore/storage/budget"
	"kvstore/storage/internal/compaction"
	"kvstore/storage/internal/entry"
	"kvstore/storage/manifest"
	"kvstore/storage/vfs"
)

// compactor is the shared state of the compaction workers.
type compactor struct {
	signal
	mu sync.Mutex
	// busy holds the numbers of the tables that are inputs of a running job. It is guarded by mu. A
	// job publishes its result before it removes its tables from busy.
	busy map[uint64]bool
	// running holds the running jobs, and ingests the open Ingests. While paused is set no job is chosen, and
	// until keepLastUntil no merge into the last level. All are guarded by mu.
	running       []*job
	ingests       []*Ingest
	paused        bool
	keepLastUntil time.Time
	// sweep is the running sweep, and pass that of an erasure. Both may be nil, and are guarded by mu.
	sweep *sweep
	pass  *pass
	// lastDrop is the time of the last noteDrop, in Unix nanoseconds.
	lastDrop atomic.Int64
	// idle is signalled when tables are removed from busy, and when a pause ends.
	idle sync.Cond
	// workedBelow is the time of the merges since the last one of level 0, in nanoseconds.
	workedBelow atomic.Int64
	// valueLag holds the bits of lag.
	valueLag atomic.Uint64
	// failed reports that the last compaction failed, so that flushes do not wait for the next one.
	failed atomic.Bool
	// backoff delays merges after one found too little disk space. It is nil otherwise.
	backoff atomic.Pointer[mergeBackoff]
}

func (c *compactor) init() {
	c.signal = newSignal()
	c.busy = map[uint64]bool{}
	c.idle.L = &c.mu
}

// job is one change of the tree: a picked compaction, a collection, or a rewrite for a range deletion or
// for the reclaimer. A job without inputs only forgets the range deletions in unranged.
type job struct {
	inputs   []*table
	level    int // of the first inputs
	upper    int // the number of inputs of that level; the others are of output
	output   int
	bottom   bool
	move     bool
	paced    bool // pauses while clients write, because no caller waits for it
	discard  bool // no reader can see any record of the inputs
	cutter   compaction.Cutter
	unranged []uint64
	// overlay, if set, makes the job drop the records of its single input that newer records in the
	// overlay hide.
	overlay *overlay
	// firstFile is at most the number of any file that the job makes.
	firstFile uint64
	// sweep is the sweep to which the job belongs, or nil, and resume its position afterwards. mover is set unless
	// the job is a merge.
	sweep  *sweep
	resume []byte
	mover  *mover
	// pass is the pass of an erasure to which the job belongs, or nil. outputs are the tables that the job has made.
	pass    *pass
	outputs []*table
}

// chooser picks a job. It must not use busy tables.
type chooser func(s *readState, l compaction.Levels) (*job, bool)

// compactionRetry is the pause of a worker after a failure other than a full disk, such as a
// damaged table.
const compactionRetry = 30 * time.Second

// runCompactor is the goroutine of one compaction worker.
func (d *DB) runCompactor() {
	d.options.Nice()
	retry := time.NewTimer(compactionRetry)
	defer retry.Stop()
	for {
		for d.compactOnce() {
		}
		select {
		case <-d.compactor.c:
		case <-retry.C:
		case <-d.quit:
			return
		}
		retry.Reset(compactionRetry)
	}
}

// compactOnce runs the most urgent job and reports whether to look for another one at once.
func (d *DB) compactOnce() bool {
	if d.closing() || d.logError() != nil {
		return false
	}
	ran, err := d.runJob(d.chooseUrgent)
	short := d.noteShortage(&d.shortage.compacting, err)
	d.noteCompaction(ran, err)
	if err != nil && !errors.Is(err, ErrClosed) {
		d.metrics.compactionErrors.Add(1)
		d.compactor.failed.Store(true)
		select {
		// Otherwise the notification that this job sent would end the pause at once.
		case <-d.compactor.c:
		default:
		}
		if errors.Is(err, ErrFull) {
			d.logger.Warn().Err(err).Msg("compaction waits for disk space")
		} else if !short {
			d.logger.Error().Err(err).Msg("compaction failed")
		}
		d.flusher.notify()
	}
	return ran && err == nil
}

// noteCompaction reports the result of compactOnce. A failed job is over when nothing runs or waits for space.
func (d *DB) noteCompaction(ran bool, err error) {
	if ran || !d.compactor.isRunning() && d.compactor.backoff.Load() == nil {
		d.options.Jobs.Note("compaction", err)
	}
}

// runJob picks a job and runs it. ran is false if there is none.
func (d *DB) runJob(choose chooser) (ran bool, err error) {
	c := &d.compactor
	c.mu.Lock()
	for c.paused {
		c.idle.Wait()
	}
	// The state is acquired under the mutex, so that it includes the result of every job whose
	// tables are no longer busy.
	s := d.acquire()
	if s == nil {
		c.mu.Unlock()
		return false, ErrClosed
	}
	j, ok := choose(s, c.pickerLevels(s.version, d.salvager.pending()))
	if ok {
		j.firstFile, c.running = d.nextFile.Load(), append(c.running, j)
		for _, t := range j.inputs {
			c.busy[t.Number] = true
		}
	}
	c.mu.Unlock()
	if !ok {
		s.release()
		return false, nil
	}
	c.notify() // Another worker may find a job that can run concurrently.
	s = s.withoutMemtables()
	err = d.perform(j, s)
	s.release()
	if j.overlay != nil {
		j.overlay.state.release()
	}
	c.mu.Lock()
	for _, t := range j.inputs {
		delete(c.busy, t.Number)
	}
	c.running = slices.DeleteFunc(c.running, func(o *job) bool { return o == j })
	if j.sweep != nil {
		c.endStep(j, err)
	} else if j.pass != nil {
		j.pass.endStep(j, err)
	}
	c.idle.Broadcast()
	c.mu.Unlock()
	if err == nil {
		if j.overlay == nil && j.level != valueLevel {
			c.failed.Store(false)
		}
		d.flusher.notify()
	}
	return true, err
}

// pickerLevels returns the version in the form that package compaction expects. Damaged tables
// count as busy: compacting them would fail repeatedly and keep the salvager from them. The caller
// holds mu.
func (c *compactor) pickerLevels(v *version, damaged map[uint64]bool) compaction.Levels {
	l := make(compaction.Levels, levels)
	for level, tables := range v.levels {
		l[level] = make([]compaction.File, 0, len(tables))
		for _, t := range tables {
			l[level] = append(l[level], compaction.File{
				Num: t.Number, Size: t.weight(), Smallest: t.Smallest, Largest: t.Largest, MaxSeq: t.MaxSeq,
				Entries: t.Entries, Deletes: t.Deletes, Busy: c.busy[t.Number] || damaged[t.Number],
			})
		}
	}
	return l
}

// chooseUrgent prefers jobs that free space without any writing, then the picker's choice, then
// rewrites for range deletions, then sweeps and collections. Urgent ones go before the picker's choice.
// An erasure takes turns with all that writes.
func (d *DB) chooseUrgent(s *readState, l compaction.Levels) (*job, bool) {
	if j, ok := d.chooseCovered(s, l); ok {
		return j, true
	}
	if j := d.pickErasure(s); j != nil {
		return j, true
	}
	ofValues, isUrgent := d.pickValueJob(s, l)
	if isUrgent && !d.compactor.failed.Load() {
		return ofValues, true
	}
	if j := d.pickMerge(s, l); j != nil && (j.move || d.fitsOnDisk(j.size())) {
		j.paced = true
		return j, true
	}
	if j, ok := d.chooseRewrite(s, l); ok {
		return j, true
	}
	if ofValues == nil {
		ofValues = d.pickErasure(s) // no other job wants the turn
	}
	return ofValues, ofValues != nil
}

// openLevels returns the levels into which merges may write. The caller holds mu.
func (c *compactor) openLevels(l compaction.Levels) compaction.Levels {
	if time.Now().Before(c.keepLastUntil) {
		return l[:levels-1]
	}
	return l
}

// hasRoomFor reports whether disk and memory suffice for a job.
func (d *DB) hasRoomFor(j *job) bool {
	return j.size()+d.mergeMargin() <= d.freeSpace() && (j.level > 0 || j.memory() <= budget.Room()/4)
}

// pickMerge returns the picker's choice, or nil. If disk or memory are too small for a merge of all of level 0,
// it takes only the oldest tables. On a small disk the reclaimer has usually made those small.
func (d *DB) pickMerge(s *readState, l compaction.Levels) *job {
	l = slices.Clone(d.compactor.openLevels(l))
	o := d.pickOptions(s.version)
	o.L0Most = min(3*o.L0Trigger-2, d.options.L0Stop/2)
	for {
		p, ok := compaction.Pick(l, o)
		if !ok {
			return nil
		}
		j := d.newJob(s.version, &p)
		j.bottom = j.bottom && len(l) == levels
		if p.Level > 0 || len(l[0]) <= d.options.L0Trigger || d.hasRoomFor(j) {
			return j
		}
		o.L0Most = 0 // the merge is due
		l[0] = l[0][min(len(l[0])/2, len(l[0])-d.options.L0Trigger):]
	}
}

// chooseAll is chooseUrgent for a manual compaction, which merges everything.
func (d *DB) chooseAll(s *readState, l compaction.Levels) (*job, bool) {
	if j, ok := d.chooseCovered(s, l); ok {
		return j, true
	}
	if p, ok := compaction.PickAll(l, d.pickOptions(s.version)); ok {
		return d.newJob(s.version, &p), true
	}
	if j, ok := d.chooseRewrite(s, l); ok {
		return j, true
	}
	return d.chooseAnyGarbage(s)
}

func (d *DB) pickOptions(v *version) compaction.Options {
	o := &d.options
	return compaction.Options{L0Trigger: o.L0Trigger, BaseBytes: d.baseSize(v), TableBytes: d.tableSize(v.size), Ratio: int64(o.LevelRatio)}
}

func (d *DB) newJob(v *version, p *compaction.Plan) *job {
	j := &job{
		level: p.Level, upper: len(p.Inputs), output: p.Output, bottom: p.Bottom, move: p.Move,
		cutter: compaction.NewCutter(p, d.tableSize(v.weights[p.Output])),
	}
	j.inputs = append(tablesOf(v.levels[p.Level], p.Inputs), tablesOf(v.levels[p.Output], p.Overlaps)...)
	return j
}

// tablesOf returns the tables for the picker's files.
func tablesOf(tables []*table, files []compaction.File) []*table {
	var found []*table
	for i := range files {
		at := slices.IndexFunc(tables, func(t *table) bool { return t.Number == files[i].Num })
		found = append(found, tables[at])
	}
	return found
}

// perform runs a job on the read state from which it was chosen.
func (d *DB) perform(j *job, s *readState) error {
	if j.pass != nil {
		if isDue, err := d.examine(j, s); !isDue {
			return err
		}
	}
	if j.level == valueLevel && !j.discard {
		return d.collect(j, s)
	}
	began := time.Now()
	if m := j.mover; m != nil {
		m.state = s
		if has, err := m.hasWorkIn(j.inputs[0]); !has {
			d.noticeDamage(err)
			return err
		}
		d.scans.Add(1)
		defer d.scans.Add(-1)
	}
	c := change{edit: manifest.Edit{Unranged: j.unranged}}
	if j.move {
		c.moved, c.movedTo = j.inputs[0], j.output
	}
	read := j.size()
	for _, t := range j.inputs {
		c.edit.Removed = append(c.edit.Removed, t.Number)
	}
	b, free := d.builderOf(j, s), d.freeSpace()
	if j.discard {
		if err := c.released.noteAll(j.inputs); err != nil {
			d.noticeDamage(err)
			return err
		}
	} else if len(j.inputs) > 0 && !j.move {
		b.separate(s.version)
		it := compaction.NewMerge(j.iterators(b.uncached)...)
		tables, err := b.build(it, d.filterOf(j, s), d.quit)
		d.metrics.compactionRest.Add(int64(b.pacer.rested()))
		if closed := it.Close(); err == nil && closed != nil {
			d.dropTables(tables)
			err = closed
		}
		if err != nil {
			// This is no reason to refuse writes, because the tree is unchanged.
			if vfs.IsFull(err) {
				if j.overlay == nil {
					d.compactor.noteNoSpace(read, free, err)
				}
				return refusal(err)
			}
			d.noticeDamage(err)
			return err
		}
		if j.overlay != nil {
			c.consistentAt = j.overlay.consistentAt
		} else {
			d.compactor.backoff.Store(nil)
		}
		c.added, c.released, j.outputs = tables, b.released, tables
		d.metrics.compactionRead.Add(read)
		d.metrics.compactionWrites.Add(b.bytes)
	}
	if err := d.apply(c); err != nil {
		return err
	}
	// Level 0 empties only as fast as the levels below it make room, so their merges count too.
	switch worked := time.Since(began) - b.pacer.rested(); {
	case j.mover != nil:
		d.metrics.swept.Add(j.mover.moved)
		d.noteSweepRate(read+j.mover.moved, worked)
	case len(c.added) == 0 || j.output == j.level:
	case j.level > 0:
		d.compactor.workedBelow.Add(int64(worked) / int64(d.options.CompactionWorkers))
	default:
		d.noteCompactionRate(j.inputs[:j.upper], worked+time.Duration(d.compactor.workedBelow.Swap(0)))
	}
	d.metrics.compactions.Add(1)
	d.logger.Debug().Int("level", j.level).Int("output", j.output).Int("tables", len(j.inputs)).
		Int64("read", read).Int64("written", b.bytes).Bool("moved", j.move).Msg("compacted")
	return nil
}

// builderOf returns the builder for a job's outputs.
func (d *DB) builderOf(j *job, s *readState) builder {
	b := builder{db: d, level: j.output, cutter: j.cutter, mover: j.mover, uncached: s.version.exceeds(d.options.Memory, j.output)}
	if j.paced {
		b.pacer = newPacer(d, d.compactionHeadroom)
	}
	if j.mover != nil {
		b.pacer.spareReaders()
	}
	if j.overlay == nil {
		b.minFree = d.marginOf(j)
		return b
	}
	b.splitLevel0 = d.lowOnSpace(s)
	if b.pacer != nil {
		b.pacer.always = !b.splitLevel0
	}
	return b
}

// size returns the total size of the inputs in bytes.
func (j *job) size() (n int64) {
	for _, t := range j.inputs {
		n += t.Size
	}
	return n
}

// memory returns about the bytes that a merge of level 0 holds: a record of each table, as it is stored and
// decoded.
func (j *job) memory() (n int64) {
	for _, t := range j.inputs[:j.upper] {
		n += 2 * t.Size / int64(max(t.Entries, 1))
	}
	return n
}

// blocked reports whether merges are failing or waiting for space, so that flushes and writers must
// not wait for the next one.
func (c *compactor) blocked() bool { return c.failed.Load() || c.backoff.Load() != nil }

// iterators returns iterators over the inputs: one for each table of level 0, and one for each
// other level.
func (j *job) iterators(uncached bool) []entry.Iterator {
	var all []entry.Iterator
	upper, lower := j.inputs[:j.upper], j.inputs[j.upper:]
	if j.level == 0 {
		for _, t := range upper {
			all = append(all, t.reader.NewScanIter())
		}
	} else {
		all = append(all, &levelIter{tables: upper, scan: true, uncached: uncached})
	}
	if len(lower) > 0 {
		all = append(all, &levelIter{tables: lower, scan: true, uncached: uncached})
	}
	return all
}

// Compact merges all data into the lowest level that has any, and returns when that is done. Writes
// continue, and Compact does not wait for the data that they add.
func (d *DB) Compact() error {
	if err := d.Flush(); err != nil {
		return err
	}
	if err := d.enter(); err != nil {
		return err
	}
	defer d.background.Done()
	for {
		alone := false // at the time of the choice: a job that ends after it may leave more to do
		ran, err := d.runJob(func(s *readState, l compaction.Levels) (*job, bool) {
			alone = len(d.compactor.busy) == 0
			return d.chooseAll(s, l)
		})
		if err != nil || !ran && alone {
			return err
		}
		if !ran {
			d.compactor.waitForOthers()
		}
	}
}

func (c *compactor) isRunning() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.running) > 0
}

// waitForOthers waits until a running job ends. It returns false if none is running.
func (c *compactor) waitForOthers() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.busy) == 0 {
		return false
	}
	c.idle.Wait()
	return true
}

// overlapsRange reports whether the table's bounds overlap [lo, hi).
func (t *table) overlapsRange(lo, hi []byte) bool {
	return bytes.Compare(t.Smallest, hi) < 0 && bytes.Compare(lo, t.Largest) <= 0
}
