package quorum

import (
	"sync/atomic"
	"time"

	"kvstore/cluster/ring"
)

// A node must not run a request that its sender has given up: the client may have written something
// else since. A sender gives up for three reasons, and the receiver can tell each by its own clock:
//
//	the sender gives up                          the receiver refuses
//	after the timeout                            after the timeout, counted from the sending
//	after SilentAfter, if the receiver has been  after half of that, if the contact has had a gap of
//	silent for AbandonAfter                      LapseAfter since the sending
//	when the connection ends                     after its end, or a gap of breakAfter
//
// Pings measure the gaps, so it does not matter whether a process or the network has stood still. They
// also tell each node the Uptime of its peers, in which it states when it sends a request.
const (
	// LapseAfter is below AbandonAfter by more than the time between two pings.
	LapseAfter = AbandonAfter - 150*time.Millisecond
	// breakAfter is well below the silence after which a peer closes its connections.
	breakAfter = 1500 * time.Millisecond
)

// contact is what the answers to pings tell about a peer. All times are this node's Uptime.
type contact struct {
	ahead  atomic.Int64 // the peer's Uptime minus this node's; 0 if it is not known
	heard  atomic.Int64 // the peer has heard from this node at this time or later; 0 without a connection
	touch  atomic.Int64 // like heard, but it outlasts the connection
	lapsed atomic.Int64 // the end of the last gap of LapseAfter
	broken atomic.Int64 // the end of the last gap of breakAfter, or of the last connection
	rtt    atomic.Int64 // of pings. It falls at once and rises slowly, so it shows distance rather than load.
}

// maxRoundTrip is the longest round trip for which transactions get more time.
const maxRoundTrip = 300 * time.Millisecond

// RoundTrip returns the time of a round trip to the most distant member.
func (v *View) RoundTrip() (longest time.Duration) {
	for _, p := range v.Peers {
		longest = max(longest, time.Duration(p.contact.rtt.Load()))
	}
	return min(longest, maxRoundTrip)
}

// Pong takes the answer to a ping that was sent rtt ago. uptime is that of the peer when it answered, or 0
// if it is not known. It calls lapsed after a gap of LapseAfter. Calls for one peer must not overlap.
func (p *Peer) Pong(now, rtt, uptime time.Duration, lapsed func()) {
	c := &p.contact
	if heard := time.Duration(c.heard.Load()); heard != 0 && now-heard > LapseAfter {
		lapsed()
		if c.lapsed.Store(int64(now)); now-heard > breakAfter {
			c.broken.Store(int64(now))
		}
	}
	c.heard.Store(int64(now - rtt))
	c.touch.Store(int64(now - rtt))
	if usual := time.Duration(c.rtt.Load()); usual != 0 && rtt > usual {
		c.rtt.Store(int64(min(rtt, usual+usual/4+time.Millisecond)))
	} else {
		c.rtt.Store(int64(rtt))
	}
	// The peer has read its clock between the ping and now. A late answer leaves a wide range, which
	// does not change what a prompt one has shown.
	least, ahead := uptime-now, time.Duration(c.ahead.Load())
	switch {
	case uptime == 0:
		ahead = 0
	case ahead == 0:
		ahead = least
	default:
		ahead = min(max(ahead, least), least+rtt)
	}
	c.ahead.Store(int64(ahead))
}

// EndContact notes the end of the connection. The next one may reach another process.
func (p *Peer) EndContact(now time.Duration) {
	p.contact.broken.Store(int64(now))
	p.contact.heard.Store(0)
	p.contact.ahead.Store(0)
}

// UptimeAhead returns the peer's uptime minus this node's, or 0 if that is not known.
func (p *Peer) UptimeAhead() int64 { return p.contact.ahead.Load() }

// MayHaveGivenUp reports whether the peer may have given up a request before its timeout. The peer waits even for
// a silent node from sent to until. All times are uptimes of this node.
func (p *Peer) MayHaveGivenUp(now, sent, until int64) bool {
	c, gap := &p.contact, time.Duration(0)
	if heard := c.heard.Load(); heard != 0 {
		gap = time.Duration(now - heard)
	}
	broken := gap > breakAfter || c.broken.Load() > sent
	lapsed := gap > LapseAfter || c.lapsed.Load() > sent
	return broken || lapsed && now > until
}

// IsInTouch reports whether the peer has heard from this node since an uptime, or has only just connected.
func (p *Peer) IsInTouch(since int64) bool {
	isNew := p.contact.heard.Load() == 0 && p.Reach() != Down && p.Reach() != Unknown
	return isNew || p.contact.touch.Load() > since
}

// RoundTrips is about what a transaction on two nodes needs if it has to get a lead and a term first.
// Every lease and timeout of a branch has so many round trips on top.
const RoundTrips = 12

// IsOutOfTouch reports whether a partition has other replicas, and none was in touch since an uptime of this node.
func (v *View) IsOutOfTouch(partition ring.Partition, since time.Duration) bool {
	for _, member := range v.Lists[partition] {
		if p := v.Peers[member]; p.ID != v.Self && p.IsInTouch(int64(since)) {
			return false
		}
	}
	return v.Placements[partition].N > 1
}
