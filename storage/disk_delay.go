package storage

import (
	"sync/atomic"
	"time"
)

// diskTimer measures one kind of log I/O: writes or syncs. One goroutine at a time does the I/O;
// any goroutine may read the result. Every commit passes here, so begin and end read the clock once
// each and change little memory.
type diskTimer struct {
	// epoch is the start of the measured times, which are nanoseconds since then. time.Since is
	// faster than reading the time of day.
	epoch time.Time
	// began is the start of the running operation, or 0. last is the duration of the previous one,
	// or 0 if it was below minRemembered. ended is the end of the last one that took longer.
	began, last, ended atomic.Int64
}

// minRemembered is the shortest duration that is recorded.
const minRemembered = time.Millisecond

// begin records the start of an operation.
func (w *diskTimer) begin() { w.began.Store(w.clock()) }

// clock returns the time since epoch. It is never 0.
func (w *diskTimer) clock() int64 { return int64(time.Since(w.epoch)) + 1 }

// end records the end of an operation, successful or not.
func (w *diskTimer) end() (took time.Duration) {
	now := w.clock()
	took = time.Duration(now - w.began.Load())
	w.began.Store(0)
	if took >= minRemembered {
		w.ended.Store(now)
		w.last.Store(int64(took))
	} else if w.last.Load() != 0 {
		w.last.Store(0)
	}
	return took
}

// rememberFor is the time for which a finished operation counts.
const rememberFor = 5 * time.Second

// current returns the duration of the running operation so far, or of the last one, whichever is
// longer.
func (w *diskTimer) current() time.Duration { return w.longest(rememberFor) }

// longest is current, for which the last operation counts only if it has ended within a time.
func (w *diskTimer) longest(within time.Duration) (d time.Duration) {
	now := w.clock()
	if now-w.ended.Load() < int64(within) {
		d = time.Duration(w.last.Load())
	}
	if began := w.began.Load(); began != 0 {
		d = max(d, time.Duration(now-began))
	}
	return d
}

// DiskDelay returns how long writes to the log and syncs of it currently take. A running operation
// counts with its duration so far. A duration below a millisecond is 0. Clients wait for the write,
// and under SyncAlways for both.
func (d *DB) DiskDelay() (write, flush time.Duration) {
	return d.writeDelay.current(), d.flushDelay.current()
}

// FlushDelay returns how long a sync of the log takes, by those that run or have ended within a time.
func (d *DB) FlushDelay(within time.Duration) time.Duration { return d.flushDelay.longest(within) }

// CommitDelay returns how long the disk delays a commit, by the operations that run or have ended within a time.
func (d *DB) CommitDelay(within time.Duration) time.Duration {
	delay := d.writeDelay.longest(within)
	if d.options.Fsync == SyncAlways {
		delay = max(delay, d.FlushDelay(within))
	}
	return delay
}
