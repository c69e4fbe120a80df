package storage

import (
	"cmp"
	"errors"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"kvstore/storage/internal/compaction"
	"kvstore/storage/internal/entry"
	"kvstore/storage/internal/values"
	"kvstore/storage/sstable"
	"kvstore/storage/vfs"
)

// A collection is a job whose inputs are value tables. Compaction workers run it while there is space, and the
// reclaimer when the disk is nearly full.

func newCollection(inputs ...*table) *job {
	return &job{inputs: inputs, level: valueLevel, upper: len(inputs)}
}

// valueFiles returns the value tables in the form that package values expects. The caller holds mu.
func (d *DB) valueFiles(v *version) values.Files {
	c := &d.compactor
	files, haveSettled := make(values.Files, len(v.values)), time.Since(time.Unix(0, c.lastDrop.Load())) >= dropsSettle
	pinning, damaged := d.pinningOf(v), d.salvager.pending()
	v.markSparse()
	for i, t := range v.values {
		files[i] = values.File{
			Extent: t.extent(), Size: t.Size, Busy: c.busy[t.Number] || damaged[t.Number] || pinning.pins(t),
			Smallest: t.Smallest, Largest: t.Largest, Sparse: t.sparse.Load(), Leftover: t.leftover,
		}
		if haveSettled {
			files[i].Dropped = t.dropped.Load()
		}
	}
	return files
}

// collectOptions returns the options for a choice. The caller holds the compactor's mutex.
func (d *DB) collectOptions(s *readState) values.Options {
	// Larger tables cost each value another rewrite, so they are made only where the files would be many.
	const manyFiles, memtablesPerJob = 4096, 4
	memtable, most := d.options.MemtableSize, d.tableSize(math.MaxInt64)
	o := values.Options{Unsettled: math.MaxUint64}
	o.Small = memtable / values.MergeWidth
	if !d.sorts(s.version) { // a sweep makes them on its way
		o.Small = max(o.Small, s.version.sizes[valueLevel]/manyFiles)
	}
	o.Small = min(o.Small, most/values.MergeWidth)
	o.MaxSize = min(max(memtablesPerJob*memtable, values.MergeWidth*o.Small), most)
	for _, m := range s.immutable {
		o.Unsettled = min(o.Unsettled, m.log) // which was made before its flush
	}
	for _, j := range d.compactor.running {
		o.Unsettled = min(o.Unsettled, j.firstFile)
	}
	for _, g := range d.compactor.ingests {
		o.Unsettled = min(o.Unsettled, g.firstFile)
	}
	return o
}

// pickValueJob returns the job of a sweep or the collection that is due, or nil, and whether it goes before merges.
// It notes how far they lag. The caller holds the compactor's mutex.
func (d *DB) pickValueJob(s *readState, l compaction.Levels) (_ *job, isUrgent bool) {
	var lag, sweepLag float64
	defer func() {
		d.compactor.valueLag.Store(math.Float64bits(lag))
		d.noteSweepLag(sweepLag)
	}()
	if len(s.version.values) == 0 {
		return nil, false
	}
	files, o := d.valueFiles(s.version), d.collectOptions(s)
	if j, isSweeping := d.pickSweep(s, l, files, o); isSweeping {
		lag = files.Lag(o)
		sweepLag = lag
		return j, j != nil && j.sweep.takesTurn(lag > 0 || d.compactionHeadroom(0) > 0)
	}
	from, to := files.Pick(o)
	j := newCollection(s.version.values[from:to]...)
	if from == to || !d.hasRoomFor(j) {
		return nil, false
	}
	lag, j.paced = files.Lag(o), true
	return j, lag == 1
}

// lag returns the last result of values.Files.Lag.
func (c *compactor) lag() float64 { return math.Float64frombits(c.valueLag.Load()) }

// chooseUnreferenced picks the value tables to which nothing refers. They are removed without being read.
func (d *DB) chooseUnreferenced(s *readState) (*job, bool) {
	j := job{level: valueLevel, discard: true}
	for _, t := range s.version.values {
		if t.live.Load() == 0 && !d.compactor.busy[t.Number] {
			j.inputs = append(j.inputs, t)
		}
	}
	return &j, len(j.inputs) > 0
}

// chooseAnyGarbage picks a value table that has obsolete values, however few.
func (d *DB) chooseAnyGarbage(s *readState) (*job, bool) {
	damaged := d.salvager.pending()
	for _, t := range s.version.values {
		if t.extent().Obsolete() > 0 && !d.compactor.busy[t.Number] && !damaged[t.Number] {
			return newCollection(t), true
		}
	}
	return nil, false
}

// valueGarbage returns the value tables that the reclaimer should rewrite, those that cost least first.
func (d *DB) valueGarbage() (found []garbage) {
	s := d.acquire()
	if s == nil {
		return nil
	}
	defer s.release()
	if len(s.version.values) == 0 {
		return nil
	}
	u := d.currentUrgency(s, 0, 0)
	if err := d.WriteError(); u < urgencyHigh || err != nil && !errors.Is(err, ErrFull) {
		return nil
	}
	for _, t := range s.version.values {
		if f := (values.File{Extent: t.extent(), Size: t.Size}); f.Obsolete()*sampleSize >= float64(u.minHidden()) {
			found = append(found, garbage{table: t, hidden: f.Garbage(), rest: f.Size - f.Garbage()})
		}
	}
	share := func(g garbage) float64 { return float64(g.hidden) / float64(g.table.Size) }
	slices.SortStableFunc(found, func(a, b garbage) int { return cmp.Compare(share(b), share(a)) })
	return found
}

// collect runs a collection on the read state from which it was chosen.
func (d *DB) collect(j *job, s *readState) error {
	began, b := time.Now(), d.valueBuilder(s.version)
	if j.paced {
		b.pacer = newPacer(d, d.compactionHeadroom)
	}
	var sources []entry.Iterator
	for _, t := range j.inputs {
		sources = append(sources, d.referencedIn(t, s.version))
	}
	it := compaction.NewMerge(sources...)
	tables, err := b.buildValues(it, j.inputs[0].Values.Holed)
	d.metrics.compactionRest.Add(int64(b.pacer.rested()))
	if err = cmp.Or(err, it.Close()); err != nil {
		d.dropTables(tables)
		if d.noticeDamage(err); vfs.IsFull(err) {
			return refusal(err)
		}
		return err
	}
	if err := d.apply(change{added: tables, inherited: j.inputs}); err != nil {
		return err
	}
	if j.paced { // level 0 waits for the workers
		d.compactor.workedBelow.Add(int64(time.Since(began)-b.pacer.rested()) / int64(d.options.CompactionWorkers))
	}
	d.metrics.compactions.Add(1)
	d.metrics.compactionRead.Add(j.size())
	d.metrics.compactionWrites.Add(b.bytes)
	d.logger.Debug().Int("tables", len(j.inputs)).Int64("read", j.size()).Int64("written", b.bytes).Msg("values collected")
	return nil
}

// buildValues writes all records to one value table. Without records there is none, unless it has to stand for
// lost values.
func (b *builder) buildValues(it entry.Iterator, isHoled bool) ([]*table, error) {
	err := error(nil)
	if isHoled {
		err = b.begin()
	}
	if err == nil {
		err = b.run(it, recordFilter{}, b.db.quit)
	}
	return b.end(err)
}

// inherit completes a change that replaces value tables. The caller holds the tree's mutex, so nothing is released
// meanwhile.
func (c *change) inherit() {
	var from []values.Extent
	for _, t := range c.inherited {
		from, c.edit.Removed = append(from, t.extent()), append(c.edit.Removed, t.Number)
	}
	if len(from) > 0 && len(c.added) > 0 {
		t := c.added[0]
		t.Values = values.Inherit(from, t.Values.Bytes, len(c.edit.Marks) > 0)
		t.Values.Holed = t.Values.Holed && !c.isWhole
		t.live.Store(t.Values.Live)
	}
}

// referenced selects those records of a value table to which the tree refers.
//
// A Ref counts even if a newer record hides it. So snapshots, range deletions and the durability of newer writes
// are left to the rules for dropping records from the tree.
type referenced struct {
	tree    *version
	extent  values.Extent
	lookups *atomic.Int64
	buf     []byte
}

// referencedIn returns an iterator over the referenced records of a value table.
func (d *DB) referencedIn(t *table, tree *version) entry.Iterator {
	r := &referenced{tree: tree, extent: t.Values, lookups: &d.metrics.valueLookups}
	return &selected{Iterator: t.reader.NewScanIter(), wants: r.hasRef}
}

func (r *referenced) hasRef(it entry.Iterator) (bool, error) {
	key, seq := it.Key(), it.Seq()
	r.lookups.Add(1)
	probe := sstable.NewProbe(key)
	for t := range r.tree.tablesFor(key) {
		if seq < t.MinSeq || seq > t.MaxSeq || t.reader.Excludes(probe) {
			continue
		}
		at, found, _, err := t.newest(r.buf[:0], key, seq, true)
		if err != nil {
			return false, err
		}
		if cap(at.value) <= maxKeptBuffer {
			r.buf = at.value
		}
		isRef := found && at.seq == seq && at.kind == entry.KindRef
		if isRef && r.extent.Has(values.ParseRef(at.value).Origin) {
			return true, nil
		}
	}
	return false, nil
}
