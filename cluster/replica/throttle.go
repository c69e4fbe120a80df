package replica

import (
	"sync/atomic"
	"time"

	"kvstore/storage/budget"
)

// Throttler is a Store that sometimes delays writes. The delayed tasks wait here, without a key's
// lock and outside of event loops.
type Throttler interface {
	// WriteDelay returns how long the next writer must wait, mostly 0. It is called for each task, and
	// does no I/O.
	WriteDelay() time.Duration
	// NoteDelay reports how long a writer has waited.
	NoteDelay(took time.Duration)
	// Progress returns a number that grows while the store catches up.
	Progress() uint64
}

// Sizer is a Task that reports the number of bytes it holds while it waits. The number does not
// change.
type Sizer interface{ Size() int }

func sizeOf(t Task) int {
	if s, ok := t.(Sizer); ok {
		return s.Size()
	}
	return 0
}

const (
	// throttleWorkers is the number of goroutines that run delayed tasks. Two suffice, because the
	// store admits one writer at a time.
	throttleWorkers = 2
	// stalledAfter is how long a store may make no progress before it counts as failed. A wait then ends, and the
	// store accepts or refuses the write itself.
	stalledAfter = 2 * time.Second
)

// throttle contains the tasks that wait until the store accepts writes, in order of arrival.
type throttle struct {
	store   Throttler // nil if the store never delays writes
	jobs    chan *job
	quit    chan struct{} // closed by end
	count   atomic.Int64  // number of jobs that wait or run
	turn    chan struct{} // has an element while a caller of AwaitStore is the next to write
	movedAt atomic.Int64  // when a wait has last seen progress, in Unix nanoseconds
	stalled atomic.Bool   // the last wait has ended without progress
}

func (r *Replica) startThrottle() {
	q := &r.throttle
	q.store, _ = r.store.(Throttler)
	q.quit, q.turn = make(chan struct{}), make(chan struct{}, 1)
	if q.store == nil {
		return
	}
	q.jobs = make(chan *job, MaxWaiting)
	for range throttleWorkers {
		r.wg.Go(r.runDelayed)
	}
}

// end ends all waits, and prevents new ones.
func (q *throttle) end() {
	close(q.quit)
	if q.jobs != nil {
		close(q.jobs)
	}
}

// Pressed reports whether writes have to wait for the store. Background work should not write then.
func (r *Replica) Pressed() bool { return r.mustWait() }

// mustWait reports whether a task has to wait. No task overtakes waiting ones.
func (r *Replica) mustWait() bool {
	q := &r.throttle
	return q.store != nil && (q.count.Load() > 0 || q.store.WriteDelay() > 0)
}

// Crowded reports whether clients' writes should be refused: the store makes no progress, or the waiting tasks are
// at their bound.
func (r *Replica) Crowded() bool {
	q := &r.throttle
	isStalled := q.stalled.Load() && q.count.Load() > 0
	return isStalled || r.waiting.Load() >= MaxWaiting || r.held.Load() >= mostHeld()
}

// OnProgress sets a function that is called while tasks or readers get on that have waited for long. It must not block.
// OnProgress comes before the first task.
func (r *Replica) OnProgress(long time.Duration, fn func()) { r.longWait, r.onProgress = long, fn }

// noteProgress says that work gets on which has waited since a time.
func (r *Replica) noteProgress(since time.Time) {
	if r.onProgress != nil && time.Since(since) > r.longWait {
		r.onProgress()
	}
}

// runDelayed runs tasks after their wait.
func (r *Replica) runDelayed() {
	q := &r.throttle
	for {
		j, ok := <-q.jobs
		for n := 0; ok; n++ {
			r.awaitStore(n > 0)
			r.runParked(j)
			q.count.Add(-1)
			select {
			case j, ok = <-q.jobs:
				continue
			default:
			}
			break
		}
		r.endTurn()
		if !ok {
			return
		}
	}
}

// AwaitStore blocks while the store has fallen behind. The caller must hold no lock. Callers go on one after
// another, so that the store can delay each for the write before.
func (r *Replica) AwaitStore() {
	if !r.mustWait() {
		return
	}
	began := time.Now()
	r.throttle.turn <- struct{}{}
	r.awaitStoreSince(began)
	if <-r.throttle.turn; !r.throttle.stalled.Load() {
		r.noteProgress(began)
	}
}

// awaitStore waits until the store accepts writes. Ran means that tasks have run since the last
// EndTurn; their replies are sent before a wait.
func (r *Replica) awaitStore(ran bool) {
	if ran && r.throttle.store.WriteDelay() > 0 {
		r.endTurn()
	}
	r.awaitStoreSince(time.Now())
}

// awaitStoreSince is awaitStore for a wait that has begun at a time.
func (r *Replica) awaitStoreSince(began time.Time) {
	q := &r.throttle
	for progress := q.store.Progress(); ; {
		owed, now := q.store.WriteDelay(), time.Now()
		if latest := q.store.Progress(); latest != progress {
			progress = latest
			q.movedAt.Store(now.UnixNano())
			q.stalled.Store(false)
		}
		if still := min(now.Sub(began), now.Sub(time.Unix(0, q.movedAt.Load()))); owed == 0 || still >= stalledAfter {
			q.stalled.Store(owed != 0)
			if rested := now.Sub(began); rested >= time.Millisecond {
				q.store.NoteDelay(rested)
			}
			return
		}
		if !q.stalled.Load() {
			r.noteProgress(began)
		}
		select {
		case <-q.quit:
			return
		case <-time.After(owed):
		}
	}
}

// enter counts a waiting task and its bytes. It returns false when too many wait.
func (r *Replica) enter(size int) bool {
	if r.waiting.Add(1) > MaxWaiting {
		r.waiting.Add(-1)
		return false
	}
	if bytes := heldBy(size); r.held.Add(bytes) > mostHeld() && bytes > 0 {
		r.leave(size)
		return false
	}
	return true
}

// leave reverses enter.
func (r *Replica) leave(size int) {
	r.waiting.Add(-1)
	r.held.Add(-heldBy(size))
}

// heldBy returns the bytes that a waiting task of a size adds to Replica.held.
func heldBy(size int) int64 {
	if size > large {
		return 0
	}
	return int64(size)
}

// mostHeld returns the bound of Replica.held.
func mostHeld() int64 { return budget.Room() / waitingShare }
