package hints

import (
	"sync"
	"time"

	"kvstore/cluster/internal/pace"
)

// Grant is what a target allows each node that replays hints to it: the number of batches in
// flight, and a pause before each.
type Grant struct {
	Window int
	Pause  time.Duration
}

const (
	// These are the rates in keys a second at which a target accepts hints from all nodes together:
	// while it serves clients, and while these suffer. At busyRate, three million keys take less
	// than a minute. That is ten minutes of 5,000 writes a second.
	busyRate, starvedRate = 60_000, 2_000

	// credit is how far the accepted keys may fall behind the rate and still catch up. It covers
	// the delays of senders' timers and of the network, and not more.
	credit = 5 * time.Millisecond

	maxWindow  = 8
	busyWindow = 2
	maxPause   = time.Second
)

// Granter computes the grants of a target. An idle target accepts any rate. A target with clients
// accepts keys at a fixed rate from all senders together, and at a much lower one when its clients
// suffer. The zero Granter is ready for use.
type Granter struct {
	mu sync.Mutex
	// next is the time at which the accepted keys are used up at the rate. It is in the past while
	// fewer keys arrive.
	next time.Time // guarded by mu
}

// Grant returns what is allowed after a batch with the given number of keys.
func (g *Granter) Grant(now time.Time, l pace.Load, keys int) Grant {
	rate, window := 0, maxWindow
	switch {
	case l.Suffers():
		rate, window = starvedRate, 1
	case !l.Serves():
	default:
		rate, window = busyRate, busyWindow
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if rate == 0 {
		g.next = now
		return Grant{Window: window}
	}
	if g.next.IsZero() {
		g.next = now
	}
	if least := now.Add(-credit); g.next.Before(least) {
		g.next = least
	}
	g.next = g.next.Add(time.Duration(keys) * time.Second / time.Duration(rate))
	if limit := now.Add(maxPause); g.next.After(limit) {
		g.next = limit
	}
	return Grant{window, max(0, g.next.Sub(now))}
}

// Pacer controls the speed of the replay to one target. It stays within the grant, halves the
// window after each failure, and raises it again with each success.
type Pacer struct {
	grant    Grant
	share    float64 // part of the granted window that is used, in (0, 1]
	failures int     // in a row
	parts    float64 // batches for each granted one
}

// NewPacer returns a Pacer that starts slowly, until the first grant.
func NewPacer() *Pacer { return &Pacer{grant: Grant{Window: busyWindow}, share: 1, parts: 1} }

// newDistantPacer returns a Pacer for the smaller batches of another data centre.
func newDistantPacer() *Pacer {
	return &Pacer{grant: Grant{Window: busyWindow}, share: 1.0 / distantParts, parts: distantParts}
}

// queuedAfter is the time of a batch which shows that the line to another data centre is full.
const queuedAfter = time.Second

// queued records an answer that has waited for a full line.
func (p *Pacer) queued(g Grant) {
	p.grant, p.failures = g, 0
	p.share = max(p.share/2, 1.0/64)
}

// Window returns the allowed number of batches in flight.
func (p *Pacer) Window() int { return max(1, int(float64(p.grant.Window)*p.parts*p.share)) }

// Pause returns the time to wait before the next batch.
func (p *Pacer) Pause() time.Duration {
	if p.failures == 0 {
		return p.grant.Pause
	}
	return max(p.grant.Pause, min(minBackoff<<min(p.failures-1, 8), maxBackoff))
}

const (
	minBackoff = 50 * time.Millisecond
	maxBackoff = 5 * time.Second
)

// Succeeded records an answer and its grant.
func (p *Pacer) Succeeded(g Grant) {
	p.grant, p.failures = g, 0
	p.share = min(1, p.share+0.125/p.parts)
}

// Failed records that a batch was not accepted.
func (p *Pacer) Failed() {
	p.failures++
	p.share = max(p.share/2, 1.0/64)
}
