// Package skew measures how the clocks of other machines differ from that of this one.
//
// A Gauge keeps each clock as its origin: the time that it shows, less this process's monotonic time. An origin
// changes only when its own clock steps or drifts. An answer that took a round trip puts an origin into a range of
// that length, and further answers narrow the range.
// Package hlc has what a node does when its own clock steps.
//
// # The margin of a leader
//
// A lock has to last until its deadline by the clock of the leader that has set it. So a later leader needs to know
// the slowest clock that has ever led. Each leader has shown its clock to a majority, when it asked for its term. Those
// nodes remember the slowest such clock, and tell it in their answers to pings. Any later majority has one of them.
//
// A Memory brings that over a restart, with the last measurement of each peer (memory.go). A node may lose it, so the
// present clocks of all peers count too.
//
// All methods may be called concurrently.
package skew

import (
	"math"
	"slices"
	"sync"
	"time"

	"kvstore/cluster/ring"
	"kvstore/cluster/vclock/hlc"
)

const (
	// MaxMargin is how far the clocks of two leaders can differ. Each agreed with a majority to within the clock skew
	// that nodes accept.
	MaxMargin = 2 * hlc.MaxAhead
	// jumped is the difference between two leaders from which a majority of the clocks must have jumped. No margin
	// helps then. It leaves room for the error of a measurement.
	jumped = 2 * MaxMargin
	// none is the origin of no clock.
	none = time.Duration(math.MaxInt64)
)

// Gauge is what a node knows about clocks. Its methods take readings of clocks in Unix nanoseconds, and moments from
// time.Now.
type Gauge struct {
	self   ring.NodeID
	ping   func(ring.NodeID)
	opened time.Time

	mu      sync.Mutex
	peers   map[ring.NodeID]*peer // guarded by mu
	slowest time.Duration         // guarded by mu: the origin of the slowest leader that this node has seen
	past    past                  // guarded by mu
}

// peer has origins, or none.
type peer struct {
	least, most time.Duration // of its clock
	// candidate is that of its requests for terms until askedAt. It is too low by their delay, which the next
	// measurement takes out.
	candidate time.Duration
	askedAt   time.Time
	slowest   time.Duration // as it has told at toldAt, or later
	toldAt    time.Time
}

// New returns a gauge that knows no clock. ping has a node pinged, and must not block.
func New(self ring.NodeID, ping func(ring.NodeID)) *Gauge {
	return &Gauge{self: self, ping: ping, opened: time.Now(), peers: make(map[ring.NodeID]*peer), slowest: none, past: past{leader: none}}
}

func (g *Gauge) origin(wall int64, at time.Time) time.Duration {
	return time.Duration(wall) - at.Sub(g.opened)
}

// peerOf creates the peer if necessary. The caller holds mu.
func (g *Gauge) peerOf(id ring.NodeID) *peer {
	if g.peers[id] == nil {
		g.peers[id] = &peer{least: none, most: none, candidate: none, slowest: none}
	}
	return g.peers[id]
}

// Measure takes what the clock of a node has shown between a moment and now.
func (g *Gauge) Measure(id ring.NodeID, wall int64, sent time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.measure(id, wall, sent)
}

// measure is Measure for a caller that holds mu.
func (g *Gauge) measure(id ring.NodeID, wall int64, sent time.Time) {
	p := g.peerOf(id)
	least, most, before := g.origin(wall, time.Now()), g.origin(wall, sent), p.least
	if hasMoved := least > p.most || most < p.least; !hasMoved {
		least, most = max(least, p.least), min(most, p.most)
		before = least
	}
	p.least, p.most = least, most
	g.past.replace(id, most)
	if p.candidate != none && !sent.Before(p.askedAt) {
		g.noteLeader(max(p.candidate, min(before, least)))
		p.candidate = none
	}
}

// Pong is Measure for the answer to a ping, which also has the Slowest of its node.
func (g *Gauge) Pong(id ring.NodeID, wall, slowest int64, sent time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	p := g.peerOf(id)
	p.toldAt = sent
	g.measure(id, wall, sent)
	if slowest != 0 {
		p.slowest = p.least - time.Duration(wall-slowest)
	} else {
		g.noteFormer(p.slowest)
		p.slowest = none
	}
}

// Agrees reports whether the clock of a node is known to be close to one that shows a time at a moment.
func (g *Gauge) Agrees(id ring.NodeID, wall int64, now time.Time) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	p, own := g.peerOf(id), g.origin(wall, now)
	return max(own-p.least, p.most-own) <= hlc.MaxAhead
}

// Poll compares a clock with those of the nodes that have answered a ping within some time. It returns the nodes that
// are known to disagree, and the number of the others.
func (g *Gauge) Poll(wall int64, now time.Time, within time.Duration) (against []ring.NodeID, others int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	own := g.origin(wall, now)
	for id, p := range g.peers {
		switch {
		case now.Sub(p.toldAt) > within:
		case max(own-p.most, p.least-own) > hlc.MaxAhead:
			against = append(against, id)
		default:
			others++
		}
	}
	slices.Sort(against)
	return against, others
}

// NoteCandidate takes the clock of a node that asks for a term now. own is the clock of this node. The request may have
// waited for a flush, so only pings can show that a clock is too far behind.
func (g *Gauge) NoteCandidate(id ring.NodeID, wall, own int64) {
	g.mu.Lock()
	p, now := g.peerOf(id), time.Now()
	slowest, shown := g.origin(own, now)-hlc.MaxAhead, g.origin(wall, now)
	// Any other candidate will not count the promise of this node.
	mayCount := max(shown, p.most) >= slowest && time.Duration(wall-own) <= hlc.MaxAhead
	if mayCount {
		p.askedAt, p.candidate = now, min(p.candidate, max(shown, slowest))
	}
	if g.mu.Unlock(); mayCount {
		g.ping(id)
	}
}

// NoteTenure takes the clock by which this node leads from a moment on.
func (g *Gauge) NoteTenure(wall int64, began time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.noteLeader(g.origin(wall, began))
}

// noteLeader keeps the slowest leader since the last jump. The caller holds mu.
func (g *Gauge) noteLeader(origin time.Duration) {
	if origin < g.slowest || origin-g.slowest > jumped {
		g.slowest = origin
	}
}

// Slowest returns what the clock of the slowest leader that this node has seen shows at a moment, or 0.
func (g *Gauge) Slowest(now time.Time) int64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	origin := g.slowestSeen()
	if origin == none {
		return 0
	}
	return int64(origin + now.Sub(g.opened))
}

// slowestSeen is slowestLeader with the candidates that are not measured yet. The caller holds mu.
func (g *Gauge) slowestSeen() time.Duration {
	leader := g.slowestLeader()
	origin := leader
	for _, p := range g.peers {
		if leader == none || leader-p.candidate <= jumped {
			origin = min(origin, p.candidate)
		}
	}
	return origin
}

// Margin returns how far the clock of a tenure may be ahead of those of earlier leaders. It is MaxMargin until all
// replicas are measured or recalled, and a majority has answered a ping of the tenure.
// Margin has them pinged meanwhile.
func (g *Gauge) Margin(wall int64, began time.Time, replicas []ring.NodeID) time.Duration {
	silent, areMeasured := g.silentSince(began, replicas)
	if areMeasured && 2*len(silent) < len(replicas) {
		return min(g.leadOverAll(g.origin(wall, began)), MaxMargin)
	}
	for _, id := range silent {
		g.ping(id)
	}
	return MaxMargin
}

// silentSince returns those of some nodes that have answered no ping since a moment.
func (g *Gauge) silentSince(since time.Time, ids []ring.NodeID) (silent []ring.NodeID, areMeasured bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	areMeasured = true
	for _, id := range ids {
		if id == g.self {
			continue
		}
		p := g.peerOf(id)
		if areMeasured = areMeasured && (p.least != none || g.past.knows(id)); p.toldAt.Before(since) {
			silent = append(silent, id)
		}
	}
	return silent, areMeasured
}

// leadOverAll returns how far an origin is ahead of the lowest one that may have led.
func (g *Gauge) leadOverAll(own time.Duration) (lead time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	count := func(origins ...time.Duration) {
		for _, origin := range origins {
			if own-origin <= jumped {
				lead = max(lead, own-origin)
			}
		}
	}
	count(g.slowest, g.past.formerLeader())
	for _, r := range g.past.peers {
		count(r.slowest - g.past.step)
	}
	for _, p := range g.peers {
		count(p.least, p.candidate, p.slowest)
	}
	return lead
}
