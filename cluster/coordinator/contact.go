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
func (c *Coordinator) Uptime() time.Duration { return time.Since(c.created) }

// Pong takes the answer to a ping that was sent rtt ago. uptime is that of the peer when it answered, or 0
// if it is not known. Calls for one peer must not overlap.
func (c *Coordinator) Pong(id ring.NodeID, rtt, uptime time.Duration) {
	p, now := &c.peerOf(id).contact, c.Uptime()
	if heard := time.Duration(p.heard.Load()); heard != 0 && now-heard > lapseAfter {
		c.notePeerPause()
		if p.lapsed.Store(int64(now)); now-heard > breakAfter {
			p.broken.Store(int64(now))
		}
	}
	p.heard.Store(int64(now - rtt))
	p.touch.Store(int64(now - rtt))
	if usual := time.Duration(p.rtt.Load()); usual != 0 && rtt > usual {
		p.rtt.Store(int64(min(rtt, usual+usual/4+time.Millisecond)))
	} else {
		p.rtt.Store(int64(rtt))
	}
	// The peer has read its clock between the ping and now. A late answer leaves a wide range, which
	// does not change what a prompt one has shown.
	least, ahead := uptime-now, time.Duration(p.ahead.Load())
	switch {
	case uptime == 0:
		ahead = 0
	case ahead == 0:
		ahead = least
	default:
		ahead = min(max(ahead, least), least+rtt)
	}
	p.ahead.Store(int64(ahead))
}

// maxRoundTrip is the longest round trip for which transactions get more time.
const maxRoundTrip = 300 * time.Millisecond

// roundTrip returns the time of a round trip to the most distant member.
func (v *view) roundTrip() (longest time.Duration) {
	for _, p := range v.peers {
		longest = max(longest, time.Duration(p.contact.rtt.Load()))
	}
	return min(longest, maxRoundTrip)
}

// endContact notes the end of the connection with a peer. The next one may reach another process.
func (c *Coordinator) endContact(id ring.NodeID) {
	p := &c.peerOf(id).contact
	p.broken.Store(int64(c.Uptime()))
	p.heard.Store(0)
	p.ahead.Store(0)
}

// stamp says in a request to a peer that it is sent now.
func (c *Coordinator) stamp(m *wire.Message, to *peer, now time.Time) {
	m.Now = int64(c.o.Clock.Present(now))
	if ahead := to.contact.ahead.Load(); ahead != 0 {
		m.Flags |= wire.Timed
		m.Sent = time.Duration(c.sinceCreated(now) + ahead)
	}
}

// sending says who has sent a request, and when. A request of this node has at most client and at.
type sending struct {
	client op.Sender
	by     *contact
	at     int64 // Uptime
	until  int64 // the sender waits so long even for a silent node
}

// sendingOf returns the sending of a request that is read now, and its age. extra is the time that its
// size adds to the patience of the sender.
func (c *Coordinator) sendingOf(from *peer, m *wire.Message, now time.Time, extra time.Duration) (s sending, age time.Duration) {
	// Wall clocks may differ by MaxAhead unnoticed. They count even beside Sent, because Uptime stops
	// while a machine sleeps.
	age, uptime := c.o.Clock.Age(hlc.Timestamp(m.Now), now), c.sinceCreated(now)
	switch {
	case m.Flags&wire.Timed != 0:
		age = max(age-hlc.DefaultMaxAhead, time.Duration(uptime)-m.Sent)
	case levelsOf(m).Mode != op.Strict: // the wait that clients keep after a timeout leaves no time for that
		age -= hlc.DefaultMaxAhead
	}
	if age < 0 || !c.keeps(term.Deadline) {
		age = 0
	}
	at := uptime - int64(age)
	return sending{by: &from.contact, at: at, until: at + int64(silentAfter/2+extra)}, age
}

// isAbandoned reports whether the sender of a request may have given it up before its timeout.
func (c *Coordinator) isAbandoned(s sending) bool {
	if s.client != nil {
		return c.hasLeft(s, time.Now())
	}
	if s.by == nil || !c.keeps(term.Deadline) {
		return false
	}
	now, gap := int64(c.Uptime()), time.Duration(0)
	if heard := s.by.heard.Load(); heard != 0 {
		gap = time.Duration(now - heard)
	}
	broken := gap > breakAfter || s.by.broken.Load() > s.at
	lapsed := gap > lapseAfter || s.by.lapsed.Load() > s.at
	return broken || lapsed && now > s.until
}

// hasLeft reports whether a client of this node has given up during a pause before now. That is a pause of this
// process, or one of a peer for which the request may have waited.
func (c *Coordinator) hasLeft(s sending, now time.Time) bool {
	if s.client == nil {
		return false
	}
	if c.peerPaused.Load()-s.at > int64(lapseAfter/2) && s.client.HasClosed() {
		return true
	}
	pauses := c.own.PausesAt(now)
	return pauses != 0 && s.client.HasLeft(pauses)
}

// notePeerPause says that a peer stands still, or has just done so.
func (c *Coordinator) notePeerPause() { c.peerPaused.Store(int64(c.Uptime())) }

func sendingBy(r *op.Request) sending { return sending{client: r.Sender, at: r.Submitted} }

// isEventLate reports whether the sender may have given up before the write's event got its time. A write
// that has not waited takes that time from its beginning, and needs no second look at the clock.
func (w *writeOp) isEventLate() bool {
	if w.req != nil && !w.kept {
		return w.c.hasLeft(w.sending, w.began)
	}
	return w.c.isAbandoned(w.sending)
}

// isGivenUp reports whether the write must not run any more, because its client may have a timeout.
func (w *writeOp) isGivenUp() bool {
	return time.Now().After(w.deadline) && w.c.keeps(term.Deadline) || w.c.isAbandoned(w.sending)
}

// sinceCreated returns a time as Uptime.
func (c *Coordinator) sinceCreated(t time.Time) int64 { return int64(t.Sub(c.created)) }
