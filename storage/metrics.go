package storage

import (
	"sync/atomic"
	"time"

	"kvstore/storage/internal/cache"
)

// counters are the counters behind Metrics.
type counters struct {
	stalls, stallTime, longestStall               atomic.Int64
	progress                                      atomic.Uint64 // see DB.Progress
	delays, delayTime                             atomic.Int64
	logWrites, logBytes, syncs                    atomic.Int64
	flushes, flushBytes                           atomic.Int64
	compactions, compactionRead, compactionWrites atomic.Int64
	compactionErrors, compactionRest              atomic.Int64
	swept, valueLookups                           atomic.Int64
	filterMisses                                  atomic.Int64
	replayed, replayTime                          atomic.Int64
	syncTime                                      histogram
}

// stalled records the duration of a stall.
func (c *counters) stalled(took time.Duration) {
	c.stallTime.Add(int64(took))
	for {
		longest := c.longestStall.Load()
		if longest >= int64(took) || c.longestStall.CompareAndSwap(longest, int64(took)) {
			return
		}
	}
}

// Metrics holds the engine's metrics at one moment. Counters and sums start at Open.
type Metrics struct {
	// Levels describes the levels of the tree, from level 0 on.
	Levels [levels]LevelMetrics
	// Values describes the value tables, which hold long values apart from the levels.
	Values LevelMetrics
	// Reserved is about the disk space that the engine holds without data: Options.Reserve, and the room for its logs.
	Reserved int64
	// LevelsOverMemory is the size of the levels over Options.Memory, or 0. Above 1, most lookups read keys from the disk.
	LevelsOverMemory float64
	// MemtableBytes is the size of the active memtable. ImmutableBytes is the total size of the
	// memtables that wait for a flush, and Immutable their number.
	MemtableBytes, ImmutableBytes int64
	Immutable                     int
	// RangeDeletions counts the range deletions that still hide records.
	RangeDeletions int
	Snapshots      int
	Cache          cache.Metrics
	// Stalls counts the writes that waited for a flush. StallTime is the total time of these waits,
	// and LongestStall the longest one.
	Stalls                  int64
	StallTime, LongestStall time.Duration
	// Delays counts the writes that were delayed by backpressure, each by at most 20 ms. DelayTime
	// is the total delay.
	Delays    int64
	DelayTime time.Duration
	// LogWrites counts the records written to the log, LogBytes their bytes, and Syncs the syncs of
	// the log.
	LogWrites, LogBytes, Syncs int64
	// SyncTime holds the durations of these syncs.
	SyncTime Histogram
	// Flushes counts the memtables written to tables, and FlushBytes the bytes of these tables.
	Flushes, FlushBytes int64
	// Compactions counts finished compactions. CompactionRead and CompactionWritten count the bytes
	// of tables that they read and wrote.
	Compactions, CompactionRead, CompactionWritten, CompactionErrors int64
	// SweptBytes counts the bytes of long values that sweeps have moved, before compression. ValueLookups counts the
	// keys that collections of value tables have looked up in the levels.
	SweptBytes, ValueLookups int64
	// CompactionRest is the total time for which compactions paused in favour of clients.
	CompactionRest time.Duration
	// DamageFound counts the damaged files found. TablesMended counts the tables that were replaced
	// by their readable records.
	DamageFound, TablesMended int64
	// ScrubPasses counts the complete passes of the scrubber, and ScrubBytes the bytes that it
	// verified.
	ScrubPasses, ScrubBytes int64
	// ScrubBegan is the start of the current pass, or zero if the scrubber is off.
	ScrubBegan time.Time
	// FilterMisses counts false positives of filters: tables that were searched but did not have
	// the key.
	FilterMisses int64
	// LostRanges is the number of key ranges that wait to be repaired from other replicas.
	LostRanges int
	// Replayed is the number of log bytes that Open replayed, and ReplayTime how long that took.
	Replayed   int64
	ReplayTime time.Duration
	// WriteDelay and FlushDelay are the current durations of log writes and syncs; see
	// DB.DiskDelay.
	WriteDelay, FlushDelay time.Duration
	// Visible is the last operation that readers see, and Durable the last one that survives a loss
	// of power.
	Visible, Durable LSN
}

// WriteAmplification returns the bytes written to the disk per byte of operations, log included. It
// is 0 before the first write.
func (m *Metrics) WriteAmplification() float64 {
	if m.LogBytes == 0 {
		return 0
	}
	return float64(m.LogBytes+m.FlushBytes+m.CompactionWritten) / float64(m.LogBytes)
}

// SpaceAmplification returns the total size of all tables relative to the lowest level that has
// tables, which holds each key once. It is 0 without tables. It means little for a small store with
// few levels.
func (m *Metrics) SpaceAmplification() float64 {
	total, lowest := m.Values.Bytes, int64(0)
	for _, l := range m.Levels {
		if l.Tables > 0 {
			total, lowest = total+l.Bytes, l.Bytes+l.Referenced
		}
	}
	if lowest == 0 {
		return 0
	}
	return float64(total) / float64(lowest)
}

// ObsoleteValues returns about the part of Values.Bytes to which no level refers.
func (m *Metrics) ObsoleteValues() int64 {
	bytes := m.Values.Bytes
	for _, l := range m.Levels {
		bytes -= l.Referenced
	}
	return max(bytes, 0)
}

// LevelMetrics describes one level of the tree.
type LevelMetrics struct {
	Tables  int
	Bytes   int64
	Entries int64
	// Referenced is about the part of Metrics.Values.Bytes to which the level refers.
	Referenced int64
}

// Histogram counts durations by powers of two. Counts[i] is the number of durations below
// HistogramBound(i) that are not in an earlier bucket. The last bucket has no bound.
type Histogram struct {
	Counts [histogramBuckets]int64
	Sum    time.Duration
}

// The buckets range from 64 µs to 8 s.
const histogramBuckets = 19

// HistogramBound returns the upper bound of a Histogram's bucket.
func HistogramBound(i int) time.Duration { return 64 * time.Microsecond << i }

// Quantile returns the bucket bound below which the share q of the durations lies, or 0 without
// durations.
func (h *Histogram) Quantile(q float64) time.Duration {
	total := int64(0)
	for _, n := range h.Counts {
		total += n
	}
	below := int64(0)
	for i, n := range h.Counts {
		if below += n; total > 0 && float64(below) >= q*float64(total) {
			return HistogramBound(i)
		}
	}
	return 0
}

type histogram struct {
	counts [histogramBuckets]atomic.Int64
	sum    atomic.Int64
}

func (h *histogram) observe(d time.Duration) {
	i := 0
	for i < histogramBuckets-1 && d >= HistogramBound(i) {
		i++
	}
	h.counts[i].Add(1)
	h.sum.Add(int64(d))
}

func (h *histogram) value() Histogram {
	v := Histogram{Sum: time.Duration(h.sum.Load())}
	for i := range v.Counts {
		v.Counts[i] = h.counts[i].Load()
	}
	return v
}

// Metrics returns the current metrics. For a closed engine only the counters are set.
func (d *DB) Metrics() Metrics {
	c := &d.metrics
	m := Metrics{
		Stalls: c.stalls.Load(), StallTime: time.Duration(c.stallTime.Load()), LongestStall: time.Duration(c.longestStall.Load()),
		Delays: c.delays.Load(), DelayTime: time.Duration(c.delayTime.Load()),
		LogWrites: c.logWrites.Load(), LogBytes: c.logBytes.Load(), Syncs: c.syncs.Load(), SyncTime: c.syncTime.value(),
		Flushes: c.flushes.Load(), FlushBytes: c.flushBytes.Load(),
		Compactions: c.compactions.Load(), CompactionRead: c.compactionRead.Load(), CompactionWritten: c.compactionWrites.Load(),
		CompactionErrors: c.compactionErrors.Load(), CompactionRest: time.Duration(c.compactionRest.Load()),
		SweptBytes: c.swept.Load(), ValueLookups: c.valueLookups.Load(),
		DamageFound: d.salvager.noticed.Load(), TablesMended: d.salvager.tables.Load(), LostRanges: len(d.Lost()),
		ScrubPasses: d.scrub.passes.Load(), ScrubBytes: d.scrub.bytes.Load(), FilterMisses: c.filterMisses.Load(),
		Replayed: c.replayed.Load(), ReplayTime: time.Duration(c.replayTime.Load()),
		Visible: LSN(d.visible.Load()), Durable: LSN(d.durable.Load()),
	}
	if at := d.scrub.began.Load(); at != 0 {
		m.ScrubBegan = time.Unix(0, at)
	}
	m.WriteDelay, m.FlushDelay = d.DiskDelay()
	d.mu.Lock()
	m.Snapshots = len(d.snapshots)
	logs := int64(len(d.next) + 1)
	d.mu.Unlock()
	s := d.acquire()
	if s == nil {
		return m
	}
	defer s.release()
	m.Cache = d.cache.Metrics()
	m.MemtableBytes = s.active.table.Bytes()
	m.Reserved = d.reserve.bytes() + max(logs*d.options.MemtableSize-m.MemtableBytes, 0)
	m.Immutable = len(s.immutable)
	for _, i := range s.immutable {
		m.ImmutableBytes += i.table.Bytes()
	}
	m.RangeDeletions = len(s.ranges.list())
	v, plain := s.version, int64(1)
	m.Values = LevelMetrics{Tables: len(v.values), Bytes: v.sizes[valueLevel], Entries: int64(v.valueEntries)}
	if d.options.Memory > 0 {
		m.LevelsOverMemory = float64(v.levelBytes()) / float64(d.options.Memory)
	}
	for _, t := range v.values {
		plain += t.Values.Bytes
	}
	for level, tables := range v.levels {
		m.Levels[level].Referenced = int64(float64(v.weights[level]-v.sizes[level]) / float64(plain) * float64(m.Values.Bytes))
		for _, t := range tables {
			m.Levels[level].Tables++
			m.Levels[level].Bytes += t.Size
			m.Levels[level].Entries += int64(t.Entries)
		}
	}
	return m
}
