package storage

import (
	"cmp"
	"errors"
	"iter"
	"slices"
	"sync/atomic"
	"time"

	"kvstore/storage/internal/compaction"
	"kvstore/storage/vfs"
)

// reclaimer frees the space of overwritten and deleted values without waiting for new writes. A
// compaction merges a newer record with the older one only when a level is full, which never
// happens on a quiet node.
//
// The reclaimer estimates how much of each table newer records hide. It takes the keys of a few
// records of a table (reclaim_sample.go) and looks them up in the overlay of the table. If
// enough is hidden, it rewrites the table in place without the hidden records (job.overlay). The
// newer records stay where they are. The rewrite needs space only for the remaining records, and
// none if all were deleted, so it works on a full disk.
//
// An estimate costs a few searches in memory per table, and is made only after writes. A rewrite
// costs only a part of the table's size and frees the rest. The total cost is therefore limited by
// the amount of overwritten data.
type reclaimer struct {
	signal
	// flushAllowed lets the flusher write the oldest memtable on a full disk, because its remaining
	// records fit.
	flushAllowed atomic.Bool
	// rounds counts the estimates that have begun. fruitless is the last one that freed nothing.
	rounds, fruitless atomic.Uint64
	// firstTable and firstSeq are the next file number and the last operation at the start.
	firstTable, firstSeq uint64
	// last describes the last estimate. Only the reclaimer's goroutine uses it.
	last struct {
		durable, written uint64
		urgency          urgency
		at               time.Time
		// unfinished reports that some of the garbage could not be reclaimed yet.
		unfinished bool
	}
}

// urgency is how urgently the engine needs space.
type urgency uint8

const (
	// urgencyNone: clients write and there is space. Only garbage that compactions would leave for
	// long is reclaimed.
	urgencyNone urgency = iota
	// urgencyIdle: there is space, and clients hardly write.
	urgencyIdle
	// urgencyHigh: the disk is nearly full.
	urgencyHigh
	// urgencyFull: writes are refused because the disk is full.
	urgencyFull
)

const (
	// reclaimInterval is the time between estimates, unless the disk becomes full.
	reclaimInterval = time.Second
	// idleRate is the number of writes per second up to which clients count as idle.
	idleRate = 100
	// patience is how long a table waits for a compaction on a busy engine. Many small writes keep the
	// engine busy, and yet may never fill a level.
	patience = 20 * time.Second
)

// minHidden returns the number of hidden samples from which a table is rewritten. At an eighth of
// them, a rewrite writes seven bytes for each byte that it frees.
func (n urgency) minHidden() int {
	switch n {
	case urgencyNone:
		return sampleSize / 4
	case urgencyFull:
		return 1
	}
	return sampleSize / 8
}

// restFactor returns the ratio of pause to work for estimates. They take a hundredth of one
// processor. They take up to a tenth when space is needed, or if the pause would exceed patience.
func (n urgency) restFactor() time.Duration {
	if n < urgencyHigh {
		return 100
	}
	return 10
}

// garbage is the estimate for one table.
type garbage struct {
	table *table
	// hidden is the approximate number of bytes that newer records hide, and rest the number of the
	// other bytes.
	hidden, rest int64
}

// runReclaimer is the reclaimer's goroutine.
func (d *DB) runReclaimer() {
	d.options.Nice()
	timer := time.NewTimer(reclaimInterval)
	defer timer.Stop()
	for {
		select {
		case <-timer.C:
		case <-d.reclaimer.c:
		case <-d.quit:
			return
		}
		began, round := time.Now(), d.reclaimer.rounds.Add(1)
		pinning, found := d.recountLinks(), d.findGarbage()
		took := time.Since(began)
		if !d.reclaim(found, pinning) {
			d.reclaimer.fruitless.Store(round)
		}
		if d.isFull() {
			d.dropCovered()
			d.flushLiveRecords()
		}
		rest := min(d.reclaimer.last.urgency.restFactor()*took, max(patience, urgencyHigh.restFactor()*took))
		timer.Reset(max(reclaimInterval, rest))
	}
}

// Reclaim makes the engine look for obsolete records now, for a caller that waits for disk space.
func (d *DB) Reclaim() { d.reclaimer.notify() }

// LowOnSpace reports whether the disk is nearly full, or full.
func (d *DB) LowOnSpace() bool {
	s := d.acquire()
	if s == nil {
		return false
	}
	defer s.release()
	return d.isFull() || d.lowOnSpace(s)
}

// currentUrgency returns how urgently the engine needs space now.
func (d *DB) currentUrgency(s *readState, writes uint64, elapsed time.Duration) urgency {
	switch {
	case d.isFull():
		return urgencyFull
	case d.lowOnSpace(s):
		return urgencyHigh
	case float64(writes) <= idleRate*elapsed.Seconds():
		return urgencyIdle
	}
	return urgencyNone
}

// findGarbage returns the tables that are worth rewriting, those that free most space first. It
// returns nothing if there were no writes since the last estimate and space has not become scarcer.
func (d *DB) findGarbage() []garbage {
	if err := d.WriteError(); err != nil && !errors.Is(err, ErrFull) {
		return nil
	}
	s := d.acquire()
	if s == nil {
		return nil
	}
	defer s.release()
	l, now := &d.reclaimer.last, time.Now()
	written, durable := d.visible.Load(), d.durable.Load()
	urgency := d.currentUrgency(s, written-l.written, now.Sub(l.at))
	idle := durable == l.durable && urgency <= l.urgency && !l.unfinished
	l.written, l.at = written, now
	if durable < written && urgency > urgencyNone {
		d.syncer.requestFlush() // the next estimate can use operations that are not durable yet
	}
	if idle {
		return nil
	}
	l.durable, l.urgency = durable, urgency
	l.unfinished = len(d.openSnapshots()) > 0 // records that snapshots see are not hidden yet
	var found []garbage
	sum := int64(0)
	p := newSampler(s, urgency, durable)
	for _, t := range p.inTurn() {
		g, err := d.estimateGarbage(p, t)
		if err != nil {
			d.noticeDamage(err)
			d.logger.Debug().Err(err).Uint64("table", t.Number).Msg("cannot estimate the obsolete part of a table")
		} else if g.hidden > 0 {
			found = append(found, g)
			sum += g.hidden
		}
	}
	l.unfinished = l.unfinished || p.deferred
	if urgency <= urgencyIdle && sum < d.options.MemtableSize/minDropShare {
		return nil
	}
	slices.SortFunc(found, func(a, b garbage) int { return cmp.Compare(b.hidden, a.hidden) })
	return found
}

// estimateGarbage looks up the samples of a table. hidden is 0 if the table is not worth rewriting.
func (d *DB) estimateGarbage(p *sampler, t placedTable) (garbage, error) {
	g, s, level, urgency := garbage{table: t.table}, p.state, t.level, p.urgency
	if t.sampling.first.IsZero() {
		t.sampling.first = time.Now()
	}
	awaitsCompaction := urgency == urgencyNone && time.Since(t.sampling.first) < patience
	if awaitsCompaction && !s.version.hasTablesAbove(level) {
		return g, nil
	}
	samples, isGlance, err := p.samples(t)
	if len(samples) == 0 {
		return g, err
	}
	above := d.overlayOf(s, t.table, level)
	hidden := 0
	for _, r := range samples {
		by, size, err := above.hidingLayer(r.Key, r.Seq)
		if err != nil {
			return g, err
		}
		// Writes that replace values by as large ones bring the compaction about. Deletions may not.
		isDue := urgency > urgencyNone || !awaitsCompaction && size < r.Size*3/4
		if by == layerSettled || by == layerRecent && isDue {
			hidden++
		}
	}
	if n := len(samples); isGlance {
		t.sampling.isSuspect = 2*hidden >= n
	} else if hidden*sampleSize >= urgency.minHidden()*n {
		t.sampling.isSuspect = true
		g.hidden = t.weight() * int64(hidden) / int64(n)
		g.rest = min(t.weight()-g.hidden, t.Size)
	}
	return g, nil
}

// reclaim rewrites tables without their hidden records, and reports whether it has rewritten any.
func (d *DB) reclaim(found []garbage, p pinning) (some bool) {
	l, lend := &d.reclaimer.last, false
	defer func() {
		if d.reserve.lend.Swap(lend) != lend {
			d.cleaner.notify()
		}
	}()
	var failure error
	defer func() { d.options.Jobs.Note("reclaiming space", failure) }()
	for g := range d.withValueGarbage(found) {
		if d.closing() {
			break
		}
		if !p.isWorthRewriting(g) {
			l.unfinished = true
			continue
		}
		if free := d.freeSpace() - d.minFreeSpace(); g.rest > free {
			l.unfinished = true
			lend = lend || !d.reserve.lend.Load() && g.rest <= free+d.reserve.reclaiming.size
			continue
		}
		ran, err := d.rewrite(g.table)
		if err != nil && !errors.Is(err, ErrClosed) {
			d.logger.Warn().Err(err).Uint64("table", g.table.Number).Msg("cannot reclaim the space of overwritten records yet")
			failure = err
		}
		if !ran || err != nil {
			l.unfinished = true
		} else {
			some = true
		}
		if err != nil && !vfs.IsFull(err) && !IsCorrupt(err) {
			break
		}
	}
	return some
}

// withValueGarbage iterates over tables of the tree, and then over value tables for as long as space is short. The
// rewrites of the former make values obsolete.
func (d *DB) withValueGarbage(found []garbage) iter.Seq[garbage] {
	return func(yield func(garbage) bool) {
		for _, g := range found {
			if !yield(g) {
				return
			}
		}
		for _, g := range d.valueGarbage() {
			if !d.LowOnSpace() || !yield(g) {
				return
			}
		}
	}
}

// hasTablesAbove reports whether a level between 0 and this one, both exclusive, has tables.
func (v *version) hasTablesAbove(level int) bool {
	return slices.ContainsFunc(v.levels[min(1, level):level], func(tables []*table) bool { return len(tables) > 0 })
}

// dropCovered removes the tables that range deletions cover. Compactions do not run on a full disk.
func (d *DB) dropCovered() {
	for {
		if ran, err := d.runJob(d.chooseCovered); !ran || err != nil {
			return // the next round tries again while the disk is full
		}
	}
}

// flushLiveRecords lets the oldest immutable memtable be flushed on a full disk if its visible
// records fit. The flush then frees its log, which is as large as the whole memtable.
func (d *DB) flushLiveRecords() {
	s := d.acquire()
	if s == nil {
		return
	}
	defer s.release()
	if len(s.immutable) == 0 {
		return
	}
	m := s.immutable[len(s.immutable)-1]
	above := d.overlayOfOldest(s)
	remains := d.minFreeSpace() + d.carrySize()
	it := m.table.NewIter()
	defer it.Close()
	for ok := it.First(); ok; ok = it.Next() {
		// hidingLayer returns no error here, because this overlay has only memtables.
		if by, _, _ := above.hidingLayer(it.Key(), it.Seq()); by == layerNone {
			remains += int64(len(it.Key()) + len(it.Value()) + writeOverhead)
		}
	}
	if m.last <= d.written.Load() && remains <= d.freeSpace() {
		d.reclaimer.flushAllowed.Store(true)
		d.flusher.notify()
	}
}

// rewrite rewrites a table without its hidden records, unless a compaction uses the table.
func (d *DB) rewrite(t *table) (ran bool, err error) {
	return d.runJob(func(s *readState, _ compaction.Levels) (*job, bool) {
		now, level := s.version.tableAndLevel(t.Number)
		if now == nil || d.compactor.busy[t.Number] || d.salvager.pending()[t.Number] {
			return nil, false
		}
		if level == valueLevel {
			j := newCollection(now)
			j.discard, j.paced = now.live.Load() == 0, !d.isFull()
			return j, true
		}
		return d.newRewrite(s, now, level), true
	})
}

// newRewrite returns the job that rewrites a table of the tree in place, without the records that its overlay hides.
// The job must be run, because runJob releases the read state of the overlay.
func (d *DB) newRewrite(s *readState, t *table, level int) *job {
	s.retain()
	cutter := compaction.NewCutter(&compaction.Plan{}, max(t.Size, d.options.TableSize))
	if d.lowOnSpace(s) {
		cutter = d.smallTableCutter()
	}
	return &job{inputs: []*table{t}, level: level, upper: 1, output: level, cutter: cutter, overlay: d.overlayOf(s, t, level), paced: !d.isFull()}
}
