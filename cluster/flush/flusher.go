package flush

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Log is what a Flusher needs of the engine. Its numbers are the sequence numbers of operations.
type Log interface {
	// Appended returns the last operation, and Durable the last one that the disk has.
	Appended() uint64
	Durable() uint64
	// LastWrite returns an operation at or behind the last one that concerns the keys of a token.
	LastWrite(token uint64) uint64
	// SyncTo calls done once the disk has an operation, or the log has failed. done must not block.
	SyncTo(operation uint64, done func(error))
	// NoteRefused comes before any output passes after such a failure.
	NoteRefused(error)
	// FlushDelay returns how long a flush takes, by those that run or have ended within a time.
	FlushDelay(within time.Duration) time.Duration
}

// Waiter takes the end of a wait for the disk. id is that of Await. Flushed must not block.
type Waiter interface{ Flushed(id uint64, err error) }

// Urgency says when a wait causes a flush.
type Urgency bool

const (
	// Urgent begins a flush at the end of the turn.
	Urgent Urgency = false
	// Lazy shares the flush of another wait, if one comes within lazyFor. No client waits for it.
	Lazy Urgency = true
)

// lazyFor is longer than the pause between the requests of a busy client, and too short to make an answer overdue.
const lazyFor = 25 * time.Millisecond

// Flusher lets work wait for positions of a log.
type Flusher struct {
	log      Log
	isAlways bool
	floor    atomic.Uint64 // see HoldMessages
	refused  atomic.Uint64 // a Position while Run ends waits that have failed, else 0
	// wanted is the latest position of an urgent wait, and asked the latest one for which a flush has begun.
	wanted, asked atomic.Uint64
	wake          chan struct{} // holds a token when Run may have waits to end
	lazyTimer     *time.Timer   // runs while lazy is set
	synced        func(error)   // noteSync, which is allocated once

	mu       sync.Mutex
	waits    []wait    // guarded by mu
	lazy     Position  // guarded by mu: the latest position of a lazy wait, or 0
	failure  error     // guarded by mu: of a flush, until Run has ended its waits
	syncedAt time.Time // guarded by mu: the end of the last flush that was asked for
}

type wait struct {
	at Position
	by Waiter
	id uint64
}

// New returns the flusher of a log. isAlways says that each answer waits for the disk.
func New(log Log, isAlways bool) *Flusher {
	f := &Flusher{log: log, isAlways: isAlways, wake: make(chan struct{}, 1), lazyTimer: time.NewTimer(lazyFor)}
	f.lazyTimer.Stop()
	f.synced = f.noteSync
	return f
}

// IsAlways reports whether each answer waits for the disk.
func (f *Flusher) IsAlways() bool { return f != nil && f.isAlways }

// Await has Run call a waiter once the disk has a position. The position is neither All nor None.
func (f *Flusher) Await(at Position, u Urgency, by Waiter, id uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.waits = append(f.waits, wait{at, by, id})
	f.want(at, u)
	if f.Has(at) { // Run may have seen that flush already
		f.wakeUp()
	}
}

// Want is Await for a message that package rpc holds. It follows the sending.
func (f *Flusher) Want(at Position, u Urgency) {
	if uint64(at) > f.wanted.Load() {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.want(at, u)
	}
}

// want plans a flush. The caller holds mu.
func (f *Flusher) want(at Position, u Urgency) {
	if u == Urgent {
		raise(&f.wanted, at)
		return
	}
	if f.lazy == 0 {
		f.lazyTimer.Reset(lazyFor)
	}
	f.lazy = max(f.lazy, at)
}

// Wait blocks until the disk has a position, which is not All.
func (f *Flusher) Wait(at Position) error {
	if f.Has(at) {
		return nil
	}
	result := make(chan error, 1)
	f.log.SyncTo(at.operation(), func(err error) { result <- err })
	return <-result
}

// EndTurn begins the flush for which urgent work waits.
func (f *Flusher) EndTurn() {
	if f == nil {
		return
	}
	if wanted := Position(f.wanted.Load()); raise(&f.asked, wanted) {
		f.log.SyncTo(wanted.operation(), f.synced)
	}
}

func (f *Flusher) noteSync(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.syncedAt = time.Now(); err != nil {
		f.failure = err
	}
	f.wakeUp()
}

func (f *Flusher) wakeUp() {
	select {
	case f.wake <- struct{}{}:
	default:
	}
}

// Delay returns how long the disk has lately delayed a wait, or 0 if there was none within a time.
func (f *Flusher) Delay(within time.Duration) time.Duration {
	if f == nil {
		return 0
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.Has(max(Position(f.wanted.Load()), None)) && time.Since(f.syncedAt) >= within {
		return 0
	}
	return f.log.FlushDelay(within)
}

// Run ends the waits, until quit is closed. After those of one flush it calls endTurn, which has to call EndTurn.
func (f *Flusher) Run(quit <-chan struct{}, endTurn func()) {
	var ended []wait
	for {
		select {
		case <-quit:
			return
		case <-f.wake:
		case <-f.lazyTimer.C:
			f.hurry()
		}
		var failure error
		if ended, failure = f.takeEnded(ended[:0]); failure != nil {
			refused := f.Now() // first, so that the log notes all of it
			f.log.NoteRefused(failure)
			f.refused.Store(uint64(refused))
		}
		for _, w := range ended {
			if f.Has(w.at) {
				w.by.Flushed(w.id, nil)
			} else {
				w.by.Flushed(w.id, failure)
			}
		}
		endTurn()
		f.refused.Store(0)
		clear(ended)
	}
}

// hurry makes the lazy waits urgent.
func (f *Flusher) hurry() {
	f.mu.Lock()
	defer f.mu.Unlock()
	raise(&f.wanted, f.lazy)
	f.lazy = 0
}

// takeEnded appends the waits that have ended. After a failure those are all, and the next wait tries the log again.
func (f *Flusher) takeEnded(ended []wait) (_ []wait, failure error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if failure, f.failure = f.failure, nil; failure != nil {
		f.wanted.Store(0)
		f.asked.Store(0)
	}
	durable := behind(f.log.Durable())
	f.waits = slices.DeleteFunc(f.waits, func(w wait) bool {
		hasEnded := w.at <= durable || failure != nil
		if hasEnded {
			ended = append(ended, w)
		}
		return hasEnded
	})
	if f.lazy != 0 && f.lazy <= durable {
		f.lazy = 0
		f.lazyTimer.Stop()
	}
	return ended, failure
}

// raise makes a position at least to, and reports whether it was lower.
func raise(position *atomic.Uint64, to Position) bool {
	for was := position.Load(); was < uint64(to); was = position.Load() {
		if position.CompareAndSwap(was, uint64(to)) {
			return true
		}
	}
	return false
}
