package merkle

import (
	"errors"
	"time"

	"kvstore/cluster/vclock/hlc"
)

// A horizon also says which deadlines have passed. Timestamps lead the time of day after clocks were set back, so
// each replica limits horizons by the clock of its machine.

var errEarly = errors.New("the horizon is ahead of this machine's clock")

// notAhead limits a timestamp to the clock of this machine.
func (k *Keeper) notAhead(t hlc.Timestamp) hlc.Timestamp {
	if k.o.Clock == nil {
		return t
	}
	return min(t, hlc.FromTime(k.o.Clock.Physical(time.Now())))
}

// isAhead reports whether a horizon is further ahead of this machine's clock than nodes may differ.
func (k *Keeper) isAhead(horizon hlc.Timestamp) bool {
	return k.notAhead(horizon) < before(horizon, hlc.MaxAhead)
}

// ago returns how far timestamps may have been some time before now.
func (k *Keeper) ago(now hlc.Timestamp, d time.Duration) hlc.Timestamp {
	if k.o.Clock == nil {
		return before(now, d)
	}
	return max(before(now, d), k.o.Clock.Ago(max(d, 0)))
}
