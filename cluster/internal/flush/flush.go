// Package flush lets some work wait for the disk, while all other work of the node goes on.
//
// With fsync=everysec a write is acknowledged before the disk has it. That is not enough for a transaction on
// several partitions; see package journal. Its steps wait here. All that wait share one flush of the log, which
// begins at the end of a turn.
//
// Each wait follows a write, so the engine's limit on unflushed writes bounds their number. All methods may be
// called concurrently. A nil Flusher stands for fsync=never.
package flush

import (
	"sync"
	"sync/atomic"
	"time"
)

// Log is the part of storage.DB that a Flusher uses.
type Log interface {
	OnDurable(done func(error)) error
	RequestSync()
	FlushDelay(within time.Duration) time.Duration
}

// Flusher calls functions once the disk has what the node has stored.
type Flusher struct {
	log      Log
	isNeeded bool
	isDue    atomic.Bool // the end of the turn begins a flush
	wake     chan struct{}

	mu       sync.Mutex
	waiting  int       // guarded by mu: calls of Now and Later
	urgent   int       // guarded by mu: calls of Now
	urgentAt time.Time // guarded by mu: when the last of those has ended
	ended    []func()  // guarded by mu: wait for Run
}

// New returns the flusher of a log. syncsAlways says that no output leaves the node before the disk has the log.
func New(log Log, syncsAlways bool) *Flusher {
	return &Flusher{log: log, isNeeded: !syncsAlways, wake: make(chan struct{}, 1)}
}

// IsNeeded reports whether a wait adds anything to a commit. Now and Later may be called only then.
func (f *Flusher) IsNeeded() bool { return f != nil && f.isNeeded }

// Now has Run call then after a flush that begins at the end of this turn. then must not block.
func (f *Flusher) Now(then func(error)) {
	f.await(1, then)
	f.isDue.Store(true)
}

// Later is Now, but causes no flush. The engine makes one within a second.
func (f *Flusher) Later(then func(error)) { f.await(0, then) }

func (f *Flusher) await(urgent int, then func(error)) {
	f.mu.Lock()
	f.waiting, f.urgent = f.waiting+1, f.urgent+urgent
	f.mu.Unlock()
	end := func(err error) {
		f.mu.Lock()
		defer f.mu.Unlock()
		if f.waiting, f.urgent = f.waiting-1, f.urgent-urgent; urgent > 0 {
			f.urgentAt = time.Now()
		}
		f.ended = append(f.ended, func() { then(err) })
		select {
		case f.wake <- struct{}{}:
		default:
		}
	}
	if err := f.log.OnDurable(end); err != nil {
		end(err)
	}
}

// Hurry begins a flush if anything waits for one.
func (f *Flusher) Hurry() {
	if !f.IsNeeded() {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.waiting > 0 {
		f.log.RequestSync()
	}
}

// EndTurn begins the flush that Now has asked for.
func (f *Flusher) EndTurn() {
	if f.IsNeeded() && f.isDue.Load() && f.isDue.Swap(false) {
		f.log.RequestSync()
	}
}

// Delay returns how long the disk has lately delayed the calls of Now, or 0 if there was none within a time.
func (f *Flusher) Delay(within time.Duration) time.Duration {
	if !f.IsNeeded() {
		return 0
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.urgent == 0 && time.Since(f.urgentAt) >= within {
		return 0
	}
	return f.log.FlushDelay(within)
}

// Run calls the functions whose waits have ended, until quit is closed. After those of one flush it calls endTurn.
func (f *Flusher) Run(quit <-chan struct{}, endTurn func()) {
	for {
		select {
		case <-quit:
			return
		case <-f.wake:
		}
		f.mu.Lock()
		ended := f.ended
		f.ended = nil
		f.mu.Unlock()
		for _, then := range ended {
			then()
		}
		endTurn()
	}
}
