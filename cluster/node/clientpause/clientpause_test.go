package clientpause

import (
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/ring"
	"kvstore/tests/pinned"
)

// node is a Keeper with what its follower has heard.
type node struct {
	*Keeper
	until time.Time
	all   bool
}

func newNode(id ring.NodeID, skew time.Duration) *node {
	n := &node{Keeper: New(Options{Self: id, Now: func() time.Time { return time.Now().Add(skew) }})}
	n.Follow(func(until time.Time, all bool) { n.until, n.all = until, all })
	return n
}

func (n *node) take(t *testing.T, states ...[]byte) {
	t.Helper()
	for _, state := range states {
		if err := n.Merge(state); err != nil {
			t.Fatal(err)
		}
	}
}

func (n *node) expect(t *testing.T, left time.Duration, all bool) {
	t.Helper()
	if got := max(time.Until(n.until), 0); got != left || n.all != all {
		t.Errorf("paused for %v, reads too: %v; want %v, %v", got, n.all, left, all)
	}
}

func TestPausesCombine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := newNode(1, 0), newNode(2, time.Hour)
		a.Begin(time.Minute, false)
		ofA, ofB := a.Begin(time.Millisecond, false), b.Begin(time.Second, true)
		a.take(t, ofB)
		b.take(t, ofA)
		a.expect(t, time.Minute, true)
		b.expect(t, time.Minute, true)
	})
}

func TestLateStateRevivesNoPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ahead, b, c := newNode(1, time.Hour), newNode(2, 0), newNode(3, 0)
		paused := ahead.Begin(time.Minute, true)
		b.take(t, paused)
		c.take(t, b.End(), paused)
		c.expect(t, 0, false)

		paused = c.Begin(time.Second, false)
		c.expect(t, time.Second, false)
		time.Sleep(time.Second)
		b.take(t, paused)
		ended, _ := c.Serve(t.Context(), 2, paused)
		b.take(t, ended)
		b.expect(t, 0, false)
		c.expect(t, 0, false)
	})
}

func TestEndHereStaysAtItsNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := newNode(1, 0), newNode(2, 0)
		paused := a.Begin(time.Minute, false)
		b.take(t, paused)
		b.EndHere()
		state, _ := b.Serve(t.Context(), 1, paused)
		a.take(t, state)
		a.expect(t, time.Minute, false)
		b.expect(t, 0, false)
		b.take(t, a.Begin(time.Hour, false))
		b.expect(t, time.Hour, false)
	})
}

func TestTruncatedStateIsRefused(t *testing.T) {
	state, n := newNode(1, 0).Begin(time.Minute, true), newNode(2, 0)
	for size := 2; size < len(state); size++ {
		if n.Merge(state[:size]) == nil {
			t.Errorf("%d of %d bytes pass", size, len(state))
		}
	}
	n.expect(t, 0, false)
}

func TestPinned0100State(t *testing.T) {
	now := time.Now()
	s := state{ended: 5, pauses: map[ring.NodeID]pause{1: {6, now.Add(time.Second), true}, 300: {7, now, false}}}
	pinned.Open(t).Check("state", s.encode(now))
}
