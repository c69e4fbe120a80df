package server

import "time"

// turnClock reads the clock at most once per turn. That is precise enough for idle times, and for a
// command that waited for other nodes.
type turnClock struct {
	turn time.Time // zero until the turn has a time
}

// beginTurn takes a time that the caller has read anyway, unless the turn has one.
func (c *turnClock) beginTurn(now time.Time) {
	if c.turn.IsZero() {
		c.turn = now
	}
}

// now returns the time of this turn.
func (c *turnClock) now() time.Time {
	if c.turn.IsZero() {
		c.turn = time.Now()
	}
	return c.turn
}

func (c *turnClock) endTurn() { c.turn = time.Time{} }
