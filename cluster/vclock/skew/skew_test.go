package skew

import (
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/ring"
)

const ms = time.Millisecond

// shown reads a clock that is ahead by some time.
func shown(ahead time.Duration) int64 { return time.Now().Add(ahead).UnixNano() }

// pong lets a node answer at once, and its answer take some time.
func pong(g *Gauge, id ring.NodeID, ahead, takes time.Duration) {
	sent, wall := time.Now(), shown(ahead)
	time.Sleep(takes)
	g.Pong(id, wall, 0, sent)
}

// Node 1 has got a term from node 2. Node 3 may have led before.
func TestMargin(t *testing.T) {
	for name, c := range map[string]struct {
		before func(*Gauge)
		want   time.Duration
	}{
		"never measured": {func(*Gauge) {}, MaxMargin},
		"equal":          {func(g *Gauge) { pong(g, 3, 0, ms) }, ms},
		"ahead":          {func(g *Gauge) { pong(g, 3, 300*ms, ms) }, 0},
		"behind":         {func(g *Gauge) { pong(g, 3, -300*ms, ms) }, 301 * ms},
		"too far behind": {func(g *Gauge) { pong(g, 3, -time.Hour, ms) }, 0},
		"late answer":    {func(g *Gauge) { pong(g, 3, 0, ms); pong(g, 3, 0, 400*ms) }, ms},
		"late request":   {func(g *Gauge) { g.NoteCandidate(3, shown(-300*ms), shown(0)); pong(g, 3, 0, ms) }, ms},
		"stepped, led and died": {func(g *Gauge) {
			pong(g, 3, 0, ms)
			g.NoteCandidate(3, shown(-300*ms), shown(0))
		}, 300 * ms},
		"corrected since it led": {func(g *Gauge) {
			pong(g, 3, -300*ms, ms)
			g.NoteCandidate(3, shown(-300*ms), shown(0))
			pong(g, 3, 0, ms)
		}, 300 * ms},
		"only another node has seen it lead": {func(g *Gauge) {
			pong(g, 3, 0, ms)
			witness := New(2, func(ring.NodeID) {})
			witness.NoteCandidate(3, shown(-300*ms), shown(0))
			g.Pong(2, shown(0), witness.Slowest(time.Now()), time.Now())
		}, 300 * ms},
		"own step after a jump": {func(g *Gauge) {
			pong(g, 3, 0, ms)
			g.NoteTenure(shown(-time.Hour), time.Now())
			g.NoteTenure(shown(-200*ms), time.Now())
		}, 200 * ms},
	} {
		synctest.Test(t, func(t *testing.T) {
			pings := 0
			g := New(1, func(ring.NodeID) { pings++ })
			pong(g, 2, 0, 0)
			c.before(g)
			time.Sleep(time.Second)
			wall, began, replicas := shown(0), time.Now(), []ring.NodeID{1, 2, 3}
			if pings = 0; g.Margin(wall, began, replicas) != MaxMargin || pings != 2 {
				t.Errorf("%s: the gauge does not ask a majority first", name)
			}
			pong(g, 2, 0, 0)
			if got := g.Margin(wall, began, replicas); got != c.want {
				t.Errorf("%s: %v, want %v", name, got, c.want)
			}
		})
	}
}
