package inflight

import (
	"sync"
	"time"

	"kvstore/cluster/liveness"
	"kvstore/storage/invariant"
)

// Reason says what a waiter is woken for.
type Reason uint8

const (
	WakeDeadline Reason = iota // the deadline is over
	WakeHedge                  // an answer is late, and may be hedged
	WakeSilent                 // an answer is so late that its node may be down
	WakeRing                   // there is a new ring, or another node may have fetched it
	WakeReach                  // the reach of a node has changed
)

const (
	// Tick is the resolution of the wheel. Timers fire at most two ticks late.
	Tick = 4 * time.Millisecond
	// wheelSize times tick is the longest time that needs no second round of the wheel.
	wheelSize = 512
	// mostSkipped bounds the empty slots for which a wheel that has rested does not wake. Set reads the clock meanwhile.
	mostSkipped = 32
)

// Timers is a timing wheel (Varghese and Lauck, 1987) of request ids. Timers are never cancelled: a
// waiter ignores those that do not matter any more. After each tick the wheel drops the timers of ended
// requests, up to the first one of a waiting request, and it rests when none is left. So it holds at most the
// timers set within the last round, about two seconds, and those of waiting requests.
type Timers struct {
	fire    func(id uint64, why Reason)
	live    func([]timerEntry) []timerEntry // keeps the timers whose requests still wait
	endTurn func()                          // called after all timers that were due together have fired
	stopped func() bool                     // reports whether the process counts as stopped; see Options.Stopped
	tick    *time.Timer                     // runs while the wheel has timers; reset under mu
	quit    chan struct{}                   // closed by Close
	wg      sync.WaitGroup

	mu      sync.Mutex
	wheel   [wheelSize][]timerEntry // guarded by mu
	current int                     // guarded by mu: the slot that fires next
	fireAt  time.Time               // guarded by mu: when it fires
	skips   int                     // guarded by mu: the slots from current on that are empty, and get no tick
	waiting int                     // guarded by mu: timers in the wheel
	closed  bool                    // guarded by mu: no timer fires any more
}

type timerEntry struct {
	id     uint64
	why    Reason
	rounds uint32
}

// StartTimers returns running timers for the requests of a table. They call endTurn after firing, and do not fire
// while stopped returns true.
func StartTimers(p *Table, endTurn func(), stopped func() bool) *Timers {
	return newTimers(p.Wake, p.dropEnded, endTurn, stopped)
}

// newTimers starts the wheel's goroutine, which Close ends.
func newTimers(fire func(id uint64, why Reason), live func([]timerEntry) []timerEntry, endTurn func(), stopped func() bool) *Timers {
	t := &Timers{fire: fire, live: live, endTurn: endTurn, stopped: stopped, tick: time.NewTimer(Tick), quit: make(chan struct{})}
	t.tick.Stop()
	t.wg.Go(t.run)
	return t
}

// Close ends the wheel. Timers that were set do not fire.
func (t *Timers) Close() {
	t.mu.Lock()
	t.closed = true
	t.mu.Unlock()
	close(t.quit)
	t.wg.Wait()
}

// IsRunning reports whether timers still fire; see Set.
func (t *Timers) IsRunning() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return !t.closed
}

// Set sets a timer that fires after d, or as soon as possible if d is negative. It returns false after
// Close, when no timer fires. Only a waiter that lives on after its deadline has to look: Close wakes
// all the others.
func (t *Timers) Set(id uint64, why Reason, d time.Duration) (fires bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return false
	}
	// The current slot fires within a tick, so one more is added.
	ticks := int(max(d, 0)/Tick) + 1
	if t.waiting == 0 {
		t.fireAt, t.skips = time.Now().Add(Tick), min(ticks, mostSkipped)
		t.tick.Reset(time.Duration(t.skips+1) * Tick)
	} else if t.skips > 0 {
		t.skipTo(time.Now(), ticks)
	}
	i := (t.current + ticks) % wheelSize
	t.wheel[i] = append(t.wheel[i], timerEntry{id, why, uint32(ticks / wheelSize)})
	t.waiting++
	return true
}

// skipTo passes the skipped slots whose time has come, and skips at most so many more. After a pause of the process it
// passes none, because the wheel restarts then. The caller holds mu.
func (t *Timers) skipTo(now time.Time, most int) {
	if late := now.Sub(t.fireAt) - time.Duration(t.skips)*Tick; late > liveness.LongWait {
		t.skips = 0
	}
	for ; t.skips > 0 && !t.fireAt.After(now); t.skips-- {
		t.current, t.fireAt = (t.current+1)%wheelSize, t.fireAt.Add(Tick)
	}
	if most < t.skips {
		t.skips = most
		t.tick.Reset(t.fireAt.Sub(now) + time.Duration(most)*Tick)
	}
}

// run fires timers while any are set.
func (t *Timers) run() {
	var due []timerEntry
	defer t.tick.Stop()
	for {
		select {
		case <-t.quit:
			return
		case <-t.tick.C:
		}
		if due = due[:0]; !t.stopped() {
			due = t.due(due)
		}
		for _, e := range due {
			t.fire(e.id, e.why)
		}
		if len(due) > 0 {
			t.endTurn()
		}
		t.scheduleTick()
	}
}

// scheduleTick lets the wheel turn on if a request waits. Nearly all timers belong to requests that have ended, so it
// drops those up to the first slot with another one.
func (t *Timers) scheduleTick() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for i := 0; i < wheelSize && t.waiting > 0; i++ {
		slot := &t.wheel[(t.current+i)%wheelSize]
		if n := len(*slot); n > 0 {
			*slot = t.live(*slot)
			t.waiting -= n - len(*slot)
		}
		if len(*slot) > 0 {
			t.tick.Reset(max(time.Until(t.fireAt), Tick/4))
			return
		}
	}
}

// due removes the timers that are due from the wheel, and appends them to due.
func (t *Timers) due(due []timerEntry) []timerEntry {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	if t.skipTo(now, 0); now.Sub(t.fireAt) > liveness.LongWait {
		// This process was not running. The wheel restarts from now, so that answers that have
		// arrived meanwhile are read before requests time out.
		t.fireAt = now
	}
	for ; !t.fireAt.After(now) && t.waiting > 0; t.fireAt = t.fireAt.Add(Tick) {
		list := t.wheel[t.current]
		later := list[:0]
		for _, e := range t.live(list) {
			if e.rounds == 0 {
				due = append(due, e)
				continue
			}
			e.rounds--
			later = append(later, e)
		}
		t.waiting -= len(list) - len(later)
		if invariant.Enabled && t.waiting < len(later) {
			panic("inflight: the wheel has more timers than it counts")
		}
		t.wheel[t.current] = later
		t.current = (t.current + 1) % wheelSize
	}
	return due
}

// RingWait is how long a request waits for a node with an older ring before it asks that node again: a
// few round trips, in which the node fetches the ring. A ring that this node does not have yet wakes
// the request when it comes.
const RingWait = 2 * Tick
