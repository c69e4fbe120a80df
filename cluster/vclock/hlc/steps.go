package hlc

import (
	"errors"
	"sync/atomic"
	"time"
)

// Slowdown is how much slower the clock runs while it leads the physical one. So a lead of an hour lasts two hours.
// Timestamps of different nodes still tell the order and the age of events, which those of a standing clock would not.
const Slowdown = 2

// ErrDisputed means that the physical clock has stepped away from those of other nodes. No timestamp was issued.
var ErrDisputed = errors.New("the clock of this machine has stepped, and most other nodes disagree with it")

// steps is what a Clock knows about steps of the physical clock. An origin is the Unix nanosecond that a clock would
// have shown at opened, so only a step changes it.
type steps struct {
	disputed func(physical, now time.Time) bool // see Options.Disputed
	opened   time.Time                          // by the monotonic clock
	trusted  atomic.Int64                       // the origin of the physical clock before any disputed step
	slow     atomic.Int64                       // the origin of the slow clock; 0 before the first lead
}

// read returns the time that the clock goes by, whatever it has issued or observed. With ErrDisputed that is the
// time without the step. now is from time.Now.
func (c *Clock) read(now time.Time) (Timestamp, error) {
	if !c.system {
		now = time.Now() // Physical is read anew too
	}
	physical, uptime := c.Physical(now), now.Sub(c.opened)
	if c.disputed != nil && c.stepOf(physical, uptime).Abs() > MaxAhead {
		return c.judge()
	}
	return max(FromTime(physical), c.slowAt(uptime)), nil
}

func (c *Clock) stepOf(physical time.Time, uptime time.Duration) time.Duration {
	return time.Duration(physical.UnixNano()-c.trusted.Load()) - uptime
}

func (c *Clock) slowAt(uptime time.Duration) Timestamp {
	if origin := c.slow.Load(); origin != 0 {
		return FromMillis((origin + int64(uptime)/Slowdown) / 1e6)
	}
	return 0
}

// judge is read with a fresh look at the physical clock. It accepts a step that is not disputed.
func (c *Clock) judge() (Timestamp, error) {
	now := time.Now()
	physical, uptime := c.Physical(now), now.Sub(c.opened)
	if step := c.stepOf(physical, uptime); step.Abs() > MaxAhead {
		unstepped := FromTime(physical.Add(-step))
		if c.disputed(physical, now) {
			return max(unstepped, c.slowAt(uptime)), ErrDisputed
		}
		c.Follow(unstepped)
		c.wantBound()
	}
	c.trusted.Store(physical.UnixNano() - int64(uptime))
	return max(FromTime(physical), c.slowAt(uptime)), nil
}

// Review looks for steps of the physical clock, and returns ErrDisputed or nil. It needs Options.Disputed. The owner
// calls it several times a second, and when it learns about other clocks.
func (c *Clock) Review() error {
	_, err := c.judge()
	if err == nil {
		c.Follow(c.Last())
	}
	return err
}

// Distrust takes the time since Options.Reserved for a step, which other nodes may dispute. It precedes all other calls.
func (c *Clock) Distrust() {
	c.trusted.Store(c.Last().Time().UnixNano() - int64(time.Since(c.opened)))
}

// Follow lets the clock go on from a time that is more than MaxAhead ahead of the physical clock, and ignores any other.
// The time is the Present of a node whose physical clock agrees with this one.
func (c *Clock) Follow(present Timestamp) {
	now := time.Now()
	if present.Time().Sub(c.Physical(now)) <= MaxAhead {
		return
	}
	origin := present.Time().UnixNano() - int64(now.Sub(c.opened))/Slowdown
	for before := c.slow.Load(); origin > before && !c.slow.CompareAndSwap(before, origin); {
		before = c.slow.Load()
	}
	if uint64(present) > c.bound.Load() {
		c.wantBound()
	}
}

// Ago returns a time that the clock had not passed some time ago, except by what it had observed.
func (c *Clock) Ago(d time.Duration) Timestamp {
	now := time.Now()
	return max(FromTime(c.Physical(now).Add(-d)), c.slowAt(now.Sub(c.opened)-d))
}
