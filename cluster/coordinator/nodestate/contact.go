package nodestate

import (
	"math/bits"
	"time"

	"kvstore/cluster/liveness"
	"kvstore/cluster/owner"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
)

// This file applies the table of package liveness to the peers of a node.

// Contact returns the present contact with a node, up to liveness.Heard. It changes nothing.
func (n *Node) Contact(p *quorum.Peer) liveness.Contact {
	switch {
	case p.ID == n.Options.Self:
		return liveness.Heard
	case !isConnected(p):
		return liveness.Lost
	}
	c := liveness.ContactAfter(n.silence(p), p.LostAfter(n.Uptime()))
	if c == liveness.Quiet && p.Judged() == liveness.Lost { // only an answer ends a verdict
		return liveness.Lost
	}
	return c
}

func isConnected(p *quorum.Peer) bool { return p.Reach() >= quorum.Slow && !p.HasParted() }

// silence returns for how long a peer has been silent, beyond what its distance explains.
func (n *Node) silence(p *quorum.Peer) time.Duration { return n.Options.Silent(p.ID) - p.RoundTrip() }

// Judge is Contact, and has the node act on a change. The caller holds no lock of a request.
func (n *Node) Judge(p *quorum.Peer) liveness.Contact {
	c := n.Contact(p)
	before := p.NoteJudged(c)
	if c == liveness.Quiet && !p.IsOutlier() {
		n.Progress.Moved()
	}
	if c == before {
		return c
	}
	if c == liveness.Lost && isConnected(p) {
		n.Options.Lost(p.ID)
	}
	if before == liveness.Quiet {
		n.reachChanged() // writes have waited for the end of the doubt
	}
	return c
}

// NoteOverdue pings a node whose answer is late, and judges it. Beat goes on with a node that is quiet.
func (n *Node) NoteOverdue(id ring.NodeID) liveness.Contact {
	n.Options.Ping(id)
	return n.Judge(n.PeerIn(n.View(), id))
}

// Awaitable returns those of some positions whose nodes are not lost. trusted leaves out the degraded ones too.
func (n *Node) Awaitable(v *quorum.View, p ring.Partition, positions uint64, a *quorum.Assignment) (awaitable, trusted uint64) {
	for set := positions; set != 0; set &= set - 1 {
		pos := bits.TrailingZeros64(set)
		if at := v.NodeAt(p, pos, a); n.Contact(at) != liveness.Lost {
			if awaitable |= 1 << uint(pos); !at.IsOutlier() {
				trusted |= 1 << uint(pos)
			}
		}
	}
	return awaitable, trusted
}

// AnswersSoon reports whether a request for a lead would not wait long for a peer. A node that is avoided and still
// heard may have a long queue of writes, which must not run beside those of its successor.
func (n *Node) AnswersSoon(p *quorum.Peer) bool {
	switch p.Reach() {
	case quorum.Up:
		return true
	case quorum.Suspect:
		return n.Contact(p) == liveness.Heard
	case quorum.Slow:
		return false
	}
	return p.IsExpected(int64(n.Uptime()))
}

// Beat says that this process runs, and judges the peers that are silent or in doubt, whether or not a request waits.
func (n *Node) Beat() {
	n.renewLeads()
	if v := n.View(); v != nil {
		for _, p := range v.Peers {
			n.rejudge(p)
		}
	}
}

func (n *Node) rejudge(p *quorum.Peer) {
	if p.Judged() != liveness.Heard || isConnected(p) && n.Contact(p) != liveness.Heard {
		n.Judge(p)
	}
}

// renewLeads tells the table of owners for how long the process may pause from now on.
func (n *Node) renewLeads() {
	lease, now := liveness.LongLapseAfter, n.Uptime()
	if v := n.View(); v != nil {
		for _, p := range v.Peers {
			if p.ID != v.Self && p.Reach() >= quorum.Slow {
				lease = min(lease, p.SafePause(now))
			}
		}
	}
	n.Step(owner.Event{Kind: owner.Beat, Lease: lease})
}

// Pong takes the answer of a node to a ping; see quorum.Peer.Pong.
func (n *Node) Pong(id ring.NodeID, rtt, uptime time.Duration, s liveness.Support) {
	p := n.PeerOf(id)
	if rtt >= liveness.QuietAfter+p.Distance() && !p.IsOutlier() {
		n.Progress.Moved()
	}
	if p.Pong(n.Uptime(), rtt, uptime, s); p.RoundTrip() >= liveness.QuietAfter {
		p.NoteLoaded(n.Uptime()) // over such a link, a short lease would end before its renewal
	}
	n.rejudge(p)
}

// Support returns what this node states in an answer to the ping of another one.
func (n *Node) Support(id ring.NodeID) liveness.Support { return n.PeerOf(id).SupportAt(n.Uptime()) }

// LostAfter returns the silence after which a node is lost.
func (n *Node) LostAfter(id ring.NodeID) time.Duration { return n.PeerOf(id).LostAfter(n.Uptime()) }
