package storage

import (
	"math"
	"time"
)

// backpressure delays writers before they would have to stop. When flushes or compactions fall
// behind, full memtables and tables of level 0 accumulate. At the limit of either, a writer can
// only wait until a flush or a compaction ends, which may take seconds.
//
// From halfway to a limit on, each write is therefore charged for its bytes. The charge follows a
// rate: in the middle of the remaining distance it is the last observed rate of the background
// work, and it falls to zero at the limit. A writer sleeps once its charges add up to a
// millisecond. The backlog settles where writes arrive as fast as the background work removes them.
//
// A sweep of value tables that falls behind is a third such backlog. It has no limit at which writers stop.
//
// A writer that must not sleep in the write, such as an event loop, asks Owed first and waits
// elsewhere (Options.SelfPaced).
//
// All fields are guarded by DB.mu.
type backpressure struct {
	memtables, tables queue
	// sweep is measured in values.Files.Lag, and sweepLag is that of the running sweep, or 0.
	sweep    queue
	sweepLag float64
	// active reports that the backlog of the current read state is large enough for delays.
	active bool
	// paid is the time up to which the charges of all writes so far reach.
	paid time.Time
}

// queue is pending background work, measured in memtables. Delays begin at start, and writers stop
// at limit.
type queue struct {
	start, limit float64
	// rate is the approximate rate of the work in bytes per second. observed reports whether it was
	// measured and not assumed.
	rate     float64
	observed bool
}

const (
	// initialRate is the assumed rate before the first measurement, in bytes per second.
	initialRate = 64 << 20
	// writeOverhead is the charge for a write in addition to its key and value, in bytes.
	writeOverhead = 64
	// minDelay is the shortest sleep of a writer; shorter sleeps take longer than requested.
	// maxDelay is the longest sleep, short enough that clients do not notice it.
	minDelay = time.Millisecond
	maxDelay = 20 * time.Millisecond
	// pacedMargin is the part of the last memtable that self-paced writers leave free. They stop
	// writing there, so their writes never block.
	pacedMargin = 0.125
)

func newBackpressure(o *Options) backpressure {
	stop := float64(o.MaxImmutable + 1) // the active memtable is full too
	all := stop + float64(o.L0Stop)
	return backpressure{
		memtables: queue{start: stop / 2, limit: stop, rate: initialRate},
		tables:    queue{start: (float64(o.L0Trigger) + all) / 2, limit: all, rate: initialRate},
		sweep:     queue{start: 0.5, limit: 1.5, rate: initialRate}, // so an overdue one is in the middle
	}
}

// update decides whether a new read state may need delays, whatever the size of its active
// memtable.
func (b *backpressure) update(s *readState) {
	memtables := float64(len(s.immutable) + 1)
	b.active = memtables > b.memtables.start || memtables+float64(len(s.version.levels[0])) > b.tables.start
	b.active = b.active || b.sweepLag > b.sweep.start
}

// observe records that the background work removed bytes from the queue in the given time.
func (q *queue) observe(bytes int64, took time.Duration) {
	if bytes <= 0 || took <= 0 {
		return
	}
	rate := float64(bytes) / took.Seconds()
	switch {
	case !q.observed:
		q.rate, q.observed = rate, true
	case rate < q.rate: // too many writes cost more than too few
		q.rate += (rate - q.rate) / 2
	default:
		q.rate += (rate - q.rate) / 4
	}
}

// noteCompactionRate records how long a compaction took to merge tables of level 0, without its
// pauses.
func (d *DB) noteCompactionRate(tables []*table, took time.Duration) {
	bytes := int64(0)
	for _, t := range tables {
		bytes += t.weight()
	}
	d.mu.Lock()
	d.backpressure.tables.observe(bytes, took)
	d.mu.Unlock()
}

// noteSweepRate records how long a job of a sweep took for some bytes, without its pauses.
func (d *DB) noteSweepRate(bytes int64, took time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.backpressure.sweep.observe(bytes/sweepLead, took)
}

// noteSweepLag sets backpressure.sweepLag.
func (d *DB) noteSweepLag(lag float64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if s := d.state.Load(); s != nil {
		d.backpressure.sweepLag = lag
		d.backpressure.update(s)
	}
}

// delayPerByte returns the delay for one byte at the given backlog, in seconds, or 0 for no delay.
func (q *queue) delayPerByte(waiting float64) float64 {
	x := min((waiting-q.start)/(q.limit-q.start), 1)
	if x <= 0 {
		return 0
	}
	// Near the limit any large number will do, because maxDelay limits the sleep.
	return x / max(1-x, 1e-6) / q.rate
}

// charge charges a write of the given size and returns how long the writer should sleep. filled is
// the used part of the active memtable, from 0 to 1.
func (b *backpressure) charge(s *readState, filled float64, bytes int, now time.Time) time.Duration {
	memtables := float64(len(s.immutable)) + filled
	slowness := max(b.memtables.delayPerByte(memtables), b.tables.delayPerByte(memtables+float64(len(s.version.levels[0]))))
	if slowness = max(slowness, b.sweep.delayPerByte(b.sweepLag)); slowness == 0 {
		return 0
	}
	if b.paid.Before(now) {
		b.paid = now
	}
	due := min(float64(bytes+writeOverhead)*slowness, maxDelay.Seconds())
	b.paid = b.paid.Add(time.Duration(due * float64(time.Second)))
	if owed := b.paid.Sub(now); owed >= minDelay {
		return min(owed, maxDelay)
	}
	return 0
}

// delayWriter sleeps if the backlog requires it. With Options.SelfPaced it only updates the value
// of Owed. The caller holds mu, which is released during the sleep.
func (d *DB) delayWriter(bytes int) {
	if d.compactor.blocked() || d.shortage.blocksWriters() {
		d.owed.Store(0)
		return // The backlog then grows for another reason than the rate of writes.
	}
	filled := float64(d.used()) / float64(d.room())
	s := d.state.Load()
	rest := d.backpressure.charge(s, filled, bytes, time.Now())
	if d.options.SelfPaced {
		d.publishOwed(float64(len(s.immutable)) + filled)
		return
	}
	if rest == 0 {
		return
	}
	d.mu.Unlock()
	time.Sleep(rest)
	d.mu.Lock()
	d.metrics.delays.Add(1)
	d.metrics.delayTime.Add(int64(rest))
}

// filled returns the used part of a memtable. It is 1 when the memtable is full.
func (d *DB) filled(m *memoryTable) float64 {
	return float64(m.table.Bytes()) / float64(d.options.MemtableSize)
}

// publishOwed updates the value of Owed. memtables is the number of full memtables, with the active
// one as a fraction. The caller holds mu.
func (d *DB) publishOwed(memtables float64) {
	switch b := &d.backpressure; {
	case !b.active, d.shortage.blocksWriters():
		d.owed.Store(0)
	case memtables >= b.memtables.limit-pacedMargin:
		d.owed.Store(math.MaxInt64) // until the next flush ends
	default:
		d.owed.Store(b.paid.UnixNano())
	}
}

// WriteDelay returns how long a writer should wait before it writes. It is 0 unless flushes or
// compactions have fallen behind. It reads one word of memory and never blocks. With
// Options.SelfPaced writes do not sleep, and writers call Owed instead.
func (d *DB) WriteDelay() time.Duration {
	until := d.owed.Load()
	if until == 0 {
		return 0
	}
	owed := time.Duration(until - time.Now().UnixNano())
	if owed < minDelay {
		return 0
	}
	return min(owed, maxDelay)
}

// Progress returns a number that grows while flushes and compactions write. It tells a slow disk from one that hangs.
func (d *DB) Progress() uint64 { return d.metrics.progress.Load() }

// NoteDelay records that a writer has waited as WriteDelay asked.
func (d *DB) NoteDelay(took time.Duration) {
	d.metrics.delays.Add(1)
	d.metrics.delayTime.Add(int64(took))
}
