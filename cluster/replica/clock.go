package replica

import (
	"errors"
	"time"

	"kvstore/cluster/liveness"
	"kvstore/cluster/vclock/hlc"
)

// clockPoll is how often a waiting task looks at the clock.
const clockPoll = 5 * time.Millisecond

// WaitForClock turns hlc.ErrReserving into a *Wait, so that a write outlasts a pause of the disk like one that the store
// delays. It returns other errors unchanged, and this one too once the wait has lasted for clockPatience.
func (r *Replica) WaitForClock(clock *hlc.Clock, err error) error {
	if !errors.Is(err, hlc.ErrReserving) || clock.Late() >= r.clockPatience() {
		return err
	}
	return &Wait{isLong: true, prepare: func() error {
		for late := clock.Late(); 0 < late && late < r.clockPatience(); late = clock.Late() {
			r.noteProgress(time.Now().Add(-late))
			time.Sleep(clockPoll)
		}
		return nil
	}}
}

// clockPatience returns how long a write waits for the clock.
func (r *Replica) clockPatience() time.Duration {
	if r.waitsForDisk != nil && r.waitsForDisk() {
		return liveness.Limit
	}
	return stalledAfter
}

// AwaitTimestamp is Clock.After for a caller that may block, and holds no lock.
func (r *Replica) AwaitTimestamp(clock *hlc.Clock, seen hlc.Timestamp) (hlc.Timestamp, error) {
	for {
		at, err := clock.After(seen)
		wait, waits := r.WaitForClock(clock, err).(*Wait)
		if !waits {
			return at, err
		}
		wait.Prepare()
	}
}
