package node

import (
	"fmt"
	"time"

	"github.com/rs/zerolog"

	"kvstore/cluster/internal/work"
	"kvstore/cluster/replica/datadir"
	"kvstore/cluster/replica/engine"
	"kvstore/cluster/vclock/hlc"
)

// clockKeeper keeps the bound of the node's clock on disk ahead of its use, so that no timestamp is
// issued twice.
type clockKeeper struct {
	dir   datadir.Dir
	clock *hlc.Clock
	tell  func() // tells other nodes how far the clock is
	work  *work.Group
	log   zerolog.Logger
}

// newClock returns a clock that continues where the directory's bound says. physical is nil for the
// machine's clock.
func newClock(dir datadir.Dir, reserved hlc.Timestamp, physical func() time.Time, isDisputed func(physical, now time.Time) bool) *hlc.Clock {
	return hlc.New(hlc.Options{
		Now: physical, Reserved: reserved, Kept: true, Disputed: isDisputed,
		Reserve: func(bound hlc.Timestamp) error { return engine.ClockError(dir.SaveClock(bound)) },
	})
}

// maxSettle is the longest time that a start waits for the clock: several times what is reserved
// ahead. A bound that is further ahead shows that the machine's clock was set back.
const maxSettle = 5 * hlc.DefaultWindow

// settle waits until the clock, which continues at the bound of the run before, is no further ahead
// than other nodes accept.
func (c *clockKeeper) settle() error {
	lead := c.clock.Lead() - hlc.MaxAhead/2
	if lead > maxSettle { // the other nodes may go by their slow clocks
		lead = hlc.Slowdown * (hlc.DefaultWindow - hlc.MaxAhead/2)
	}
	if lead > 0 {
		c.log.Info().Dur("wait_ms", lead).Msg("the clock waits for what was reserved before the restart")
		time.Sleep(lead)
	}
	if err := c.clock.Extend(); err != nil {
		return fmt.Errorf("reserve time: %w", err)
	}
	return nil
}

// run extends the bound whenever it is low. It returns when the node ends.
func (c *clockKeeper) run() {
	defer c.clock.Abandon()
	low := time.NewTimer(0)
	defer low.Stop()
	failing := false
	for {
		err := c.clock.Extend()
		if err != nil && !failing {
			c.log.Error().Err(err).Msg("the clock's bound cannot be written")
		}
		failing = err != nil
		c.work.Jobs.Note("saving the clock", err)
		c.tell()
		low.Reset(c.clock.UntilLow() + hlc.DefaultWindow/16)
		select {
		case <-c.work.Done():
			return
		case <-c.clock.Wanted():
		case <-low.C:
		}
	}
}
