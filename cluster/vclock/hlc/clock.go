package hlc

import (
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// MaxAhead is how far another node's clock may be ahead of this one. NTP keeps hosts
	// within tens of milliseconds, so a larger difference means a broken clock.
	MaxAhead = 500 * time.Millisecond

	// DefaultWindow is how far ahead of use timestamps are reserved. A killed node restarts at its
	// bound, and so up to a window ahead of its physical clock. Peers refuse its writes until its
	// lead is below MaxAhead. Two seconds keep that wait about as long as a restart, and let
	// a slow fsync pass without stopping Now.
	DefaultWindow = 2 * time.Second

	// maxWindows bounds the reservation for a slow disk, in windows.
	maxWindows = 4

	// maxWait is how long all callers of Now together wait for a bound that is being written, so
	// that a jump of the physical clock goes unnoticed. The callers may be event loops.
	maxWait = 20 * time.Millisecond
)

// ErrExhausted means that the clock has reached the greatest timestamp. Only a damaged reservation
// can cause it.
var ErrExhausted = errors.New("the clock is at its end")

// ErrReserving means that the bound is reached and the disk is slow to store the next one. No
// timestamp was issued. Only a Clock with Options.Kept returns it.
var ErrReserving = errors.New("the disk is slow to take the clock's bound")

// AheadError means that a remote timestamp was refused for being too far ahead.
type AheadError struct {
	Remote   Timestamp
	Physical time.Time     // this node's clock at the refusal
	Ahead    time.Duration // how far Remote was ahead of Physical
	Max      time.Duration // the limit for Ahead
	InDoubt  bool          // this node's clock is disputed, so it may be the wrong one
}

func (e *AheadError) Error() string {
	return fmt.Sprintf("remote clock is %v ahead of ours, more than %v: remote %s, ours %s",
		e.Ahead, e.Max, e.Remote.Time().UTC().Format(time.RFC3339Nano), e.Physical.UTC().Format(time.RFC3339Nano))
}

// Options configure a Clock. The zero value is a clock without reservations, for tests and for
// nodes without a disk.
type Options struct {
	// Now reads the physical clock. Default time.Now.
	Now func() time.Time
	// Reserved is the bound read from disk at start; zero at the first start.
	Reserved Timestamp
	// Reserve makes a bound durable before it returns. Calls never overlap, and each bound is
	// greater than the one before.
	Reserve func(upTo Timestamp) error
	// Window is how far ahead of use the bound is kept. Default DefaultWindow. For a slow disk the
	// clock adds twice the recent duration of Reserve, up to four windows in total.
	Window time.Duration
	// Kept means that the owner calls Extend whenever UntilLow is 0 and whenever Wanted delivers,
	// until Abandon. Now then never calls Reserve.
	Kept bool
	// Disputed reports whether other nodes disagree with what the physical clock shows after a step. now is from
	// time.Now. It must not block. Without it the clock does not look for steps.
	Disputed func(physical, now time.Time) bool
}

// Clock issues timestamps. All its methods may be called concurrently.
type Clock struct {
	now     func() time.Time
	system  bool // now is time.Now
	reserve func(upTo Timestamp) error
	window  time.Duration
	steps

	last  atomic.Uint64 // the greatest timestamp issued or observed
	bound atomic.Uint64 // the greatest timestamp that may be issued

	// extending holds one token while a bound is written. It is a channel and not a mutex because
	// Reserve waits for the disk.
	extending chan struct{}
	slack     atomic.Int64              // added to the window for the duration of Reserve; decays
	reserving atomic.Pointer[time.Time] // since when Reserve runs, or nil
	isFailing atomic.Bool               // the last Reserve has returned an error

	kept      bool
	abandoned chan struct{} // closed by Abandon
	wanted    chan struct{} // one token when Now waits for a bound; sent by wantBound
	mu        sync.Mutex
	awaited   *reservation // guarded by mu: the reservation that Now waits for, nil if there is none
}

// reservation is a bound that callers of Now wait for.
type reservation struct {
	began time.Time
	done  chan struct{} // closed by Extend, when err is set
	err   error
}

// New returns a clock that issues nothing at or below o.Reserved. It does no I/O: the first Extend
// or Now reserves the first window.
func New(o Options) *Clock {
	c := &Clock{
		now:       o.Now,
		reserve:   o.Reserve,
		window:    o.Window,
		extending: make(chan struct{}, 1),
		kept:      o.Kept,
		wanted:    make(chan struct{}, 1),
		abandoned: make(chan struct{}),
	}
	if c.now == nil {
		c.now, c.system = time.Now, true
	}
	if c.window <= 0 {
		c.window = DefaultWindow
	}
	c.disputed, c.opened = o.Disputed, time.Now()
	c.trusted.Store(c.Physical(c.opened).UnixNano())
	c.last.Store(uint64(o.Reserved))
	c.bound.Store(uint64(o.Reserved))
	if c.reserve == nil {
		c.bound.Store(uint64(MaxTimestamp))
	}
	return c
}

// Now returns a timestamp greater than every one issued or observed before. When the bound is
// reached and cannot be extended, it returns the error of Reserve, or ErrReserving.
// After a step of the physical clock it may return ErrDisputed.
func (c *Clock) Now() (Timestamp, error) { return c.issue(time.Now()) }

// issue is Now with a given reading of time.Now.
func (c *Clock) issue(now time.Time) (Timestamp, error) {
	present, err := c.read(now)
	if err != nil {
		return 0, err
	}
	for {
		last := c.last.Load()
		if last == uint64(MaxTimestamp) {
			return 0, ErrExhausted
		}
		// Adding one to the last timestamp carries from the counter into the milliseconds when a
		// millisecond is used up.
		next := max(uint64(present), last+1)
		if next > c.bound.Load() {
			if err := c.awaitBound(next); err != nil {
				return 0, err
			}
			continue
		}
		if c.last.CompareAndSwap(last, next) {
			return Timestamp(next), nil
		}
	}
}

// After returns a timestamp for an event that has seen another one. It is Observe followed by Now.
func (c *Clock) After(seen Timestamp) (Timestamp, error) {
	if err := c.Observe(seen); err != nil {
		return 0, err
	}
	return c.Now()
}

// AfterAt is After for a caller that has just read time.Now.
func (c *Clock) AfterAt(seen Timestamp, now time.Time) (Timestamp, error) {
	if err := c.Observe(seen); err != nil {
		return 0, err
	}
	return c.issue(now)
}

// Physical returns the physical clock. The caller passes a fresh reading of the system clock, which
// avoids a second one.
func (c *Clock) Physical(now time.Time) time.Time {
	if c.system {
		return now
	}
	return c.now()
}

// Observe advances the clock to at least remote, so that later events here get later timestamps. A
// remote timestamp more than MaxAhead ahead of this node's time is refused with an *AheadError
// and has no effect. It is accepted if this clock is already as far, because it changes nothing
// then.
func (c *Clock) Observe(remote Timestamp) error {
	last := c.last.Load()
	if uint64(remote) <= last {
		return nil
	}
	own, err := c.read(time.Now())
	if err != nil { // the time before the step may be the wrong one too
		own = min(own, FromTime(c.now()))
	}
	// A century is long enough for the report, and does not overflow.
	aheadMillis := min(remote.Millis()-own.Millis(), 100*365*24*3600*1000)
	ahead := time.Duration(aheadMillis) * time.Millisecond
	if ahead > MaxAhead {
		return &AheadError{Remote: remote, Physical: own.Time(), Ahead: ahead, Max: MaxAhead, InDoubt: err != nil}
	}
	for uint64(remote) > last && !c.last.CompareAndSwap(last, uint64(remote)) {
		last = c.last.Load()
	}
	return nil
}

// Last returns the greatest timestamp issued or observed.
func (c *Clock) Last() Timestamp { return Timestamp(c.last.Load()) }

// Kept returns the greatest timestamp issued or observed that every later start of this clock is
// certain to exceed.
func (c *Clock) Kept() Timestamp { return Timestamp(min(c.last.Load(), c.bound.Load())) }

// Present returns the latest of the physical clock, the slow one and Last, as the time at which a message is sent.
// It issues no timestamp. Now is a fresh reading of time.Now.
func (c *Clock) Present(now time.Time) Timestamp {
	return max(FromTime(c.Physical(now)), c.slowAt(now.Sub(c.opened)), c.Last())
}

// Age returns the time since another node's Present, by this node's clock. It includes the
// clock skew. Now is a fresh reading of time.Now.
func (c *Clock) Age(sent Timestamp, now time.Time) time.Duration {
	physical := c.Physical(now).UnixMilli()
	if slow := c.slowAt(now.Sub(c.opened)).Millis(); slow > physical {
		return Slowdown * time.Duration(slow-sent.Millis()) * time.Millisecond
	}
	return time.Duration(physical-sent.Millis()) * time.Millisecond
}

// Lead returns how far the clock is ahead of the physical clock, at least zero.
func (c *Clock) Lead() time.Duration {
	now := time.Now()
	return max(c.Present(now).Time().Sub(FromTime(c.Physical(now)).Time()), 0)
}

// wantBound wakes the owner; see Wanted.
func (c *Clock) wantBound() {
	select {
	case c.wanted <- struct{}{}:
	default:
	}
}

// awaitBound waits for a bound of at least next, or returns why there is none.
func (c *Clock) awaitBound(next uint64) error {
	if !c.kept {
		return c.extend(next)
	}
	c.mu.Lock()
	if next <= c.bound.Load() {
		c.mu.Unlock()
		return nil
	}
	r := c.awaited
	if r == nil {
		r = &reservation{began: time.Now(), done: make(chan struct{})}
		c.awaited = r
		c.wantBound()
	}
	c.mu.Unlock()
	left := maxWait - time.Since(r.began)
	if left <= 0 {
		return ErrReserving
	}
	timer := time.NewTimer(left)
	defer timer.Stop()
	select {
	case <-r.done:
		return r.err
	case <-c.abandoned:
		return ErrReserving
	case <-timer.C:
		return ErrReserving
	}
}

// Late returns for how long callers of Now have waited for a bound, or 0. It is endless after Abandon.
func (c *Clock) Late() time.Duration {
	select {
	case <-c.abandoned:
		return math.MaxInt64
	default:
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.awaited == nil {
		return 0
	}
	return time.Since(c.awaited.began)
}

// Reserving returns for how long the next bound has been on its way to the disk, or 0.
func (c *Clock) Reserving() time.Duration {
	if began := c.reserving.Load(); began != nil {
		return time.Since(*began)
	}
	return 0
}

// IsFailing reports whether the last attempt to write a bound has failed. Now still works up to the bound before.
func (c *Clock) IsFailing() bool { return c.isFailing.Load() }

// Abandon tells the clock that its owner will not call Extend any more, so that Now does not wait.
// It is called once.
func (c *Clock) Abandon() { close(c.abandoned) }

// Wanted delivers a token when Now waits for Extend. It needs Options.Kept.
func (c *Clock) Wanted() <-chan struct{} { return c.wanted }

// UntilLow returns the time until less than half a window is left, so that Extend is due. It assumes
// the normal rate. A remote clock can shorten it by at most MaxAhead.
func (c *Clock) UntilLow() time.Duration {
	left := Timestamp(c.bound.Load()).Millis() - c.ahead(c.currentWindow()/2).Millis()
	return time.Duration(min(max(left, 0), c.currentWindow().Milliseconds())) * time.Millisecond
}

// Extend reserves the next window if less than half of one is left.
func (c *Clock) Extend() error {
	err := c.extend(uint64(c.ahead(c.currentWindow() / 2)))
	c.mu.Lock()
	defer c.mu.Unlock()
	if r := c.awaited; r != nil {
		c.awaited = nil
		r.err = err
		close(r.done)
	}
	return err
}

// currentWindow returns how far ahead the next bound is reserved.
func (c *Clock) currentWindow() time.Duration {
	return min(c.window+time.Duration(c.slack.Load()), maxWindows*c.window)
}

// extend raises the bound by a window, unless another caller has already raised it to at least
// need.
func (c *Clock) extend(need uint64) error {
	if c.reserve == nil {
		return nil
	}
	c.extending <- struct{}{}
	defer func() { <-c.extending }()
	if c.bound.Load() >= need {
		return nil
	}
	upTo := max(c.ahead(c.currentWindow()), Timestamp(need))
	began := time.Now()
	c.reserving.Store(&began)
	defer c.reserving.Store(nil)
	err := c.reserve(upTo)
	c.slack.Store(max(2*int64(time.Since(began)), c.slack.Load()*3/4))
	if c.isFailing.Store(err != nil); err != nil {
		return fmt.Errorf("reserve timestamps up to %v: %w", upTo, err)
	}
	c.bound.Store(uint64(upTo))
	return nil
}

// ahead returns the timestamp d after the later of both clocks.
func (c *Clock) ahead(d time.Duration) Timestamp {
	present, _ := c.read(time.Now()) // a disputed time must not reach the disk
	return FromMillis(max(present, c.Last()).Millis() + d.Milliseconds())
}
