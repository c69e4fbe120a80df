package skew

import (
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/ring"
	"kvstore/cluster/vclock/hlc"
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

// A request for a term may have waited for a flush, so its clock may seem far behind.
func TestNoteCandidate(t *testing.T) {
	const most, unmeasured, ignored = hlc.MaxAhead, none, none
	for name, c := range map[string]struct{ measured, shows, want time.Duration }{
		"equal":                       {0, 0, 0},
		"behind":                      {0, -300 * ms, -300 * ms},
		"ahead at the limit":          {0, most, most},
		"too far ahead":               {0, most + 1, ignored},
		"late":                        {0, -time.Minute, -most},
		"late, and never measured":    {unmeasured, -time.Minute, -most},
		"late, and at the limit":      {-most, -time.Minute, -most},
		"too far behind by its pings": {-most - 1, -time.Minute, ignored},
		"corrected since its pings":   {-time.Minute, -300 * ms, -300 * ms},
	} {
		synctest.Test(t, func(t *testing.T) {
			isPinged := false
			g := New(1, func(id ring.NodeID) { isPinged = id == 3 })
			if c.measured != unmeasured {
				pong(g, 3, c.measured, 0)
			}
			g.NoteCandidate(3, shown(c.shows), shown(0))
			got := ignored
			if slowest := g.Slowest(time.Now()); slowest != 0 {
				got = time.Duration(slowest - shown(0))
			}
			if got != c.want || isPinged != (c.want != ignored) {
				t.Errorf("%s: the clock counts as %v ahead, want %v; pinged: %v", name, got, c.want, isPinged)
			}
		})
	}
}

func TestPingTakesTheFlushOutOfALateRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := New(1, func(ring.NodeID) {})
		pong(g, 3, -100*ms, 0)
		wall := shown(-100 * ms)
		time.Sleep(5 * time.Second)
		g.NoteCandidate(3, wall, shown(0))
		pong(g, 3, -100*ms, 0)
		if got := time.Duration(g.Slowest(time.Now()) - shown(0)); got != -100*ms {
			t.Errorf("the slowest leader is %v ahead, want %v", got, -100*ms)
		}
	})
}

// A vote may wait long for a flush, so Agrees compares with the moment at which the poll began.
func TestAgrees(t *testing.T) {
	const most = hlc.MaxAhead
	for name, c := range map[string]struct {
		before func(*Gauge)
		want   bool
	}{
		"never measured":      {func(*Gauge) {}, false},
		"only a candidate":    {func(g *Gauge) { g.NoteCandidate(3, shown(0), shown(0)) }, false},
		"ahead at the limit":  {func(g *Gauge) { pong(g, 3, most, 0) }, true},
		"too far ahead":       {func(g *Gauge) { pong(g, 3, most+1, 0) }, false},
		"behind at the limit": {func(g *Gauge) { pong(g, 3, -most, 0) }, true},
		"too far behind":      {func(g *Gauge) { pong(g, 3, -most-1, 0) }, false},
		"one late answer":     {func(g *Gauge) { pong(g, 3, 0, time.Minute) }, false},
		"ahead, and as late":  {func(g *Gauge) { pong(g, 3, time.Minute, time.Minute) }, false},
		"a quick answer, too": {func(g *Gauge) { pong(g, 3, 0, ms); pong(g, 3, 0, time.Minute) }, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			g, wall, began := New(1, func(ring.NodeID) {}), shown(0), time.Now()
			time.Sleep(time.Minute)
			c.before(g)
			if got := g.Agrees(3, wall, began); got != c.want {
				t.Errorf("%s: %v, want %v", name, got, c.want)
			}
		})
	}
}
