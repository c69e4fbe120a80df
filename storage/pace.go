package storage

import (
	"math"
	"time"

	"kvstore/storage/internal/compaction"
	"kvstore/storage/vfs"
)

// pacer makes one flush or compaction pause while clients write.
type pacer struct {
	db *DB
	// headroom returns the distance of the work from the point at which it delays writers, from 0
	// to 1. Its argument is the number of records processed.
	headroom func(records int) float64
	// restBegan is the start of the last pause, and seq the result of requests then. resumed is the
	// end of the last pause.
	restBegan, resumed time.Time
	seq                uint64
	restTime           time.Duration // the total time of all pauses
	// always makes the work pause even without writes, because no caller waits for it and clients
	// may read.
	always bool
	// requests returns a number that grows with the requests that it spares.
	requests func() uint64
	timer    *time.Timer
}

const (
	// paceInterval is the time for which the work runs before it checks whether to pause. It is
	// much shorter than clients notice, and enough for a few thousand records.
	paceInterval = time.Millisecond
	// flushLead is the lead over the next memtable that a flush needs to pause. At 4, the flushed
	// part must be four times the filled part of the next memtable.
	flushLead = 4
)

func newPacer(d *DB, headroom func(records int) float64) *pacer {
	now := time.Now()
	return &pacer{db: d, headroom: headroom, restBegan: now, resumed: now, requests: d.visible.Load, seq: d.visible.Load()}
}

// spareReaders makes the work pause for reads of tables too. It is for work that goes on long after the last write.
func (p *pacer) spareReaders() {
	p.requests = func() uint64 {
		m := p.db.cache.Metrics()
		return p.db.visible.Load() + uint64(m.Hits+m.Misses)
	}
	p.seq = p.requests()
}

// compactionHeadroom returns the headroom of a compaction. It shrinks as level 0 approaches the
// size at which flushes wait, and as collections fall behind.
func (d *DB) compactionHeadroom(int) float64 {
	tables := 0
	if s := d.state.Load(); s != nil {
		tables = len(s.version.levels[0])
	}
	room := compaction.Room(d.options.L0Trigger, d.options.L0Stop, tables)
	if lag := d.compactor.lag(); lag > 0 {
		return min(room, 1-lag)
	}
	return room
}

// flushHeadroom returns the headroom function for the flush of m. The headroom is 0 if a caller
// waits for the flush, or if more memtables wait. It is also 0 if the flush is not well ahead of
// the writers that fill the next memtable. The flush therefore ends before that memtable is a
// quarter full, or runs without pauses.
func (d *DB) flushHeadroom(m *memoryTable) func(records int) float64 {
	all := float64(m.table.Keys())
	return func(records int) float64 {
		s := d.state.Load()
		if s == nil || len(s.immutable) > 1 || d.flushWaiters.Load() > 0 {
			return 0
		}
		if float64(records) < flushLead*d.filled(s.active)*all {
			return 0
		}
		return 1
	}
}

// rest pauses as long as necessary after the given number of records, or until stop is closed. A
// nil pacer never pauses.
//
// Before a pause it waits for the disk to take what was written to out, which may be nil. That time counts as work,
// so the pauses leave the disk to the reads of clients, as they leave them the processor.
func (p *pacer) rest(records int, out vfs.File, stop <-chan struct{}) error {
	if p == nil {
		return nil
	}
	now := time.Now()
	worked := now.Sub(p.resumed)
	if worked < paceInterval {
		return nil
	}
	seq := p.requests()
	writes := seq - p.seq
	if p.always {
		writes = math.MaxUint64
	}
	elapsed, headroom := now.Sub(p.restBegan), p.headroom(records)
	p.restBegan, p.resumed, p.seq = now, now, seq
	if compaction.Rest(worked, elapsed, writes, headroom) == 0 {
		return nil
	}
	if err := vfs.AwaitWriteback(out); err != nil {
		return err
	}
	length := compaction.Pause(worked+time.Since(now), headroom)
	if p.timer == nil {
		p.timer = time.NewTimer(length)
	} else {
		p.timer.Reset(length)
	}
	select {
	case <-p.timer.C:
	case <-stop:
		p.timer.Stop()
	}
	p.resumed = time.Now()
	p.restTime += p.resumed.Sub(now)
	return nil
}

// rested returns the total time of all pauses.
func (p *pacer) rested() time.Duration {
	if p == nil {
		return 0
	}
	return p.restTime
}
