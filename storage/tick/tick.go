// Package tick lets the periodic tasks of a process wake it together. Waking is most of what an idle node costs.
//
// In the build with invariants each task keeps the phase of its start. Simulated nodes share one clock, and would
// otherwise do everything at the same moments.
package tick

import (
	"math/rand/v2"
	"time"
)

// grid is the interval of which those of most tasks are multiples.
const grid = 250 * time.Millisecond

// phase shifts the grid of this process. Nodes that share a machine would otherwise wake together, and delay each other.
var phase = rand.N(grid)

// New returns a ticker that moves its ticks to the grid. So its first one may be that much late.
// The caller does not reset it.
func New(every time.Duration) *time.Ticker {
	t := time.NewTicker(every)
	if isAligned {
		align(t, every)
	}
	return t
}

// align may revive a stopped ticker, which is harmless: nothing receives its ticks.
func align(t *time.Ticker, every time.Duration) {
	now := time.Now()
	time.AfterFunc(onGrid(now).Add(grid).Sub(now), func() { t.Reset(every) })
}

// Origin returns the time from which a task that begins now counts its intervals.
func Origin() time.Time {
	if isAligned {
		return onGrid(time.Now())
	}
	return time.Now()
}

// onGrid returns the last point of the grid up to a time. It keeps the monotonic clock.
func onGrid(t time.Time) time.Time { return t.Add(t.Add(-phase).Truncate(grid).Add(phase).Sub(t)) }
