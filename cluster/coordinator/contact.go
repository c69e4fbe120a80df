package coordinator

import (
	"sync/atomic"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/owner/term"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/cluster/vclock/hlc"
)

// A node must not run a request that its sender has given up: the client may have written something
// else since. A sender gives up for three reasons, and the receiver can tell each by its own clock:
//
//	the sender gives up                          the receiver refuses
//	after the timeout                            after the timeout, counted from the sending
//	after silentAfter, if the receiver has been  after half of that, if the contact has had a gap of
//	silent for abandonAfter                      lapseAfter since the sending
//	when the connection ends                     after its end, or a gap of breakAfter
//
// Pings measure the gaps, so it does not matter whether a process or the network has stood still. They
// also tell each node the Uptime of its peers, in which it states when it sends a request.
const (
	// lapseAfter is below abandonAfter by more than the time between two pings.
	lapseAfter = abandonAfter - 150*time.Millisecond
	// breakAfter is well below the silence after which a peer closes its connections.
	breakAfter = 1500 * time.Millisecond
)

// contact is what the answers to pings tell about a peer. All times are this node's Uptime.
type contact struct {
	ahead  atomic.Int64 // the peer's Uptime minus this node's; 0 if it is not known
	heard  atomic.Int64 // the peer has heard from this node at this time or later; 0 without a connection
	touch  atomic.Int64 // like heard, but it outlasts the connection
	lapsed atomic.Int64 // the end of the last gap of lapseAfter
	broken atomic.Int64 // the end of the last gap of breakAfter, or of the last connection
	rtt    atomic.Int64 // of pings. It falls at once and rises slowly, so it shows distance rather than load.
}

// Uptime is a clock of this node that nobody sets.
func (n *nodeState) Uptime() time.Duration { return time.Since(n.created) }

// Pong takes the answer of a node to a ping; see quorum.Peer.Pong.
func (n *nodeState) Pong(id ring.NodeID, rtt, uptime time.Duration) {
	n.PeerOf(id).Pong(n.Uptime(), rtt, uptime, n.NotePeerPause)
}

// maxRoundTrip is the longest round trip for which transactions get more time.
const maxRoundTrip = 300 * time.Millisecond

// RoundTrip returns the time of a round trip to the most distant member.
func (v *view) RoundTrip() (longest time.Duration) {
	for _, p := range v.Peers {
		longest = max(longest, time.Duration(p.contact.rtt.Load()))
	}
	return min(longest, maxRoundTrip)
}

// Stamp says in a request to a peer that it is sent now.
func (n *nodeState) Stamp(m *wire.Message, to *peer, now time.Time) {
	m.Now = int64(n.Options.Clock.Present(now))
	if ahead := to.UptimeAhead(); ahead != 0 {
		m.Flags |= wire.Timed
		m.Sent = time.Duration(n.UptimeAt(now) + ahead)
	}
}

// sending says who has sent a request, and when. A request of this node has at most client and at.
type sending struct {
	client op.Sender
	by     *peer
	At     int64 // Uptime
	until  int64 // the sender waits so long even for a silent node
}

// SendingOf returns the sending of a request that is read now, and its age. extra is the time that its
// size adds to the patience of the sender.
func (n *nodeState) SendingOf(from *peer, m *wire.Message, now time.Time, extra time.Duration) (s sending, age time.Duration) {
	// Wall clocks may differ by MaxAhead unnoticed. They count even beside Sent, because Uptime stops
	// while a machine sleeps.
	age, uptime := n.Options.Clock.Age(hlc.Timestamp(m.Now), now), n.UptimeAt(now)
	switch {
	case m.Flags&wire.Timed != 0:
		age = max(age-hlc.DefaultMaxAhead, time.Duration(uptime)-m.Sent)
	case levelsOf(m).Mode != op.Strict: // the wait that clients keep after a timeout leaves no time for that
		age -= hlc.DefaultMaxAhead
	}
	if age < 0 || !n.KeepsRule(term.Deadline) {
		age = 0
	}
	at := uptime - int64(age)
	return sending{by: from, At: at, until: at + int64(silentAfter/2+extra)}, age
}

// IsAbandoned reports whether the sender of a request may have given it up before its timeout.
func (n *nodeState) IsAbandoned(s sending) bool {
	if s.client != nil {
		return n.HasLeft(s, time.Now())
	}
	return s.by != nil && n.KeepsRule(term.Deadline) && s.by.MayHaveGivenUp(int64(n.Uptime()), s.At, s.until)
}

// HasLeft reports whether a client of this node has given up during a pause before now. That is a pause of this
// process, or one of a peer for which the request may have waited.
func (n *nodeState) HasLeft(s sending, now time.Time) bool {
	if s.client == nil {
		return false
	}
	if n.peerPaused.Load()-s.At > int64(lapseAfter/2) && s.client.HasClosed() {
		return true
	}
	pauses := n.Owner.PausesAt(now)
	return pauses != 0 && s.client.HasLeft(pauses)
}

// NotePeerPause says that a peer stands still, or has just done so.
func (n *nodeState) NotePeerPause() { n.peerPaused.Store(int64(n.Uptime())) }

func sendingBy(r *op.Request) sending { return sending{client: r.Sender, At: r.Submitted} }

// isEventLate reports whether the sender may have given up before the write's event got its time. A write
// that has not waited takes that time from its beginning, and needs no second look at the clock.
func (w *writeOp) isEventLate() bool {
	if w.req != nil && !w.Cmd.Kept {
		return w.c.node.HasLeft(w.Sending, w.Cmd.Began)
	}
	return w.c.node.IsAbandoned(w.Sending)
}

// UptimeAt returns a time as Uptime.
func (n *nodeState) UptimeAt(t time.Time) int64 { return int64(t.Sub(n.created)) }

// Pong takes the answer to a ping that was sent rtt ago. uptime is that of the peer when it answered, or 0
// if it is not known. It calls lapsed after a gap of lapseAfter. Calls for one peer must not overlap.
func (p *peer) Pong(now, rtt, uptime time.Duration, lapsed func()) {
	c := &p.contact
	if heard := time.Duration(c.heard.Load()); heard != 0 && now-heard > lapseAfter {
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
func (p *peer) EndContact(now time.Duration) {
	p.contact.broken.Store(int64(now))
	p.contact.heard.Store(0)
	p.contact.ahead.Store(0)
}

// UptimeAhead returns the peer's uptime minus this node's, or 0 if that is not known.
func (p *peer) UptimeAhead() int64 { return p.contact.ahead.Load() }

// MayHaveGivenUp reports whether the peer may have given up a request before its timeout. The peer waits even for
// a silent node from sent to until. All times are uptimes of this node.
func (p *peer) MayHaveGivenUp(now, sent, until int64) bool {
	c, gap := &p.contact, time.Duration(0)
	if heard := c.heard.Load(); heard != 0 {
		gap = time.Duration(now - heard)
	}
	broken := gap > breakAfter || c.broken.Load() > sent
	lapsed := gap > lapseAfter || c.lapsed.Load() > sent
	return broken || lapsed && now > until
}

// IsInTouch reports whether the peer has heard from this node since an uptime, or has only just connected.
func (p *peer) IsInTouch(since int64) bool {
	isNew := p.contact.heard.Load() == 0 && p.Reach() != Down && p.Reach() != Unknown
	return isNew || p.contact.touch.Load() > since
}

// roundTrips is about what a transaction on two nodes needs if it has to get a lead and a term first.
// Every lease and timeout of a branch has so many round trips on top.
const roundTrips = 12
