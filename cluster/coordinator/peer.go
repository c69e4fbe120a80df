package coordinator

import (
	"sync/atomic"
	"time"

	"kvstore/cluster/owner"
	"kvstore/cluster/ring"
)

// Reach says whether a node can be reached, and how it is to be used.
type Reach uint32

// An Unknown node is not connected, and may be up. It gets no requests, and no fallback serves for
// it, because it may hold what no fallback does. A Down node is known to be down. It gets no
// requests, and fallbacks serve for it. Up nodes are asked first. Slow and Suspect nodes are asked
// last. A Slow node has reported itself as slow, so it knows that other replicas run writes that it
// would run otherwise. A Suspect node does not know.
const (
	Unknown Reach = iota
	Down
	Slow
	Suspect
	Up
)

// peer is what the coordinator knows of a member. Successive views share it.
type peer struct {
	ID    ring.NodeID
	reach atomic.Uint32
	// p95 is the 95th percentile of the peer's latency, in nanoseconds; 0 if unknown.
	p95 atomic.Int64
	// epoch is the newest ring that the peer is known to have, from its replies to writes.
	epoch atomic.Uint64
	// diskRefuses says that the peer's disk has refused the last write that was sent there.
	diskRefuses atomic.Bool
	// leaving says that the peer has turned a write away because it is about to stop. It still answers.
	leaving atomic.Bool
	// expected is until when the peer counts as running although it cannot be used, as uptime.
	expected atomic.Int64
	heard    atomic.Uint64 // the peer's bypass count, as it last told this node
	contact  contact
}

// newPeer returns an Unknown peer.
func newPeer(id ring.NodeID) *peer { return &peer{ID: id} }

// SetReach changes the reach. Calls for one peer must not overlap.
func (p *peer) SetReach(r Reach) {
	if before := Reach(p.reach.Swap(uint32(r))); before < Slow {
		p.leaving.Store(false)
	}
}

// SetLatency sets the 95th percentile of the peer's latency.
func (p *peer) SetLatency(p95 time.Duration) { p.p95.Store(int64(p95)) }

// ExpectUntil lets the peer count as running up to an uptime of this node, although it cannot be used.
func (p *peer) ExpectUntil(uptime int64) { p.expected.Store(uptime) }

// IsExpected reports whether an uptime is before that of ExpectUntil.
func (p *peer) IsExpected(uptime int64) bool { return uptime < p.expected.Load() }

// NoteLeaving notes that the peer has turned a write away because it is about to stop.
func (p *peer) NoteLeaving() { p.leaving.Store(true) }

// IsLeaving reports whether NoteLeaving was called since the peer last came back.
func (p *peer) IsLeaving() bool { return p.leaving.Load() }

// BypassCount returns the count of its bypasses that the peer has last told this node.
func (p *peer) BypassCount() uint64 { return p.heard.Load() }

// SetBypassCount sets what BypassCount returns.
func (p *peer) SetBypassCount(n uint64) { p.heard.Store(n) }

// NoteRefusal notes that the peer's disk has refused a write.
func (p *peer) NoteRefusal() { p.diskRefuses.Store(true) }

// TakesWritesBy reports whether the peer has taken the last write, and is known to have a ring.
func (p *peer) TakesWritesBy(epoch ring.Epoch) bool {
	return !p.diskRefuses.Load() && p.epoch.Load() >= uint64(epoch)
}

// NoteRing notes that a peer has run a write, and the epoch of its ring.
func (p *peer) NoteRing(epoch ring.Epoch) {
	if p.epoch.Load() < uint64(epoch) {
		p.epoch.Store(uint64(epoch))
	}
	if p.diskRefuses.Load() {
		p.diskRefuses.Store(false)
	}
}

func (p *peer) Reach() Reach { return Reach(p.reach.Load()) }

// HedgeDelay returns how long a read waits for the peer before it asks another replica.
func (p *peer) HedgeDelay() time.Duration {
	d := time.Duration(p.p95.Load())
	if d == 0 {
		return defaultHedgeDelay
	}
	return max(d, minHedgeDelay)
}

const (
	// defaultHedgeDelay applies to peers whose latency is not known.
	defaultHedgeDelay = 20 * time.Millisecond
	// silentAfter is how late an answer is when its node is reported as silent. It is longer than a
	// garbage collection or a slow flush, and shorter than the silence after which the connection
	// is closed.
	silentAfter = 250 * time.Millisecond
	// silentAgainAfter is the time until the node is reported again.
	silentAgainAfter = silentAfter / 2
	// abandonAfter is how long a soft primary must be silent for a forwarded write to be given up.
	// The code that answers requests also answers pings, so a node that answers no ping has served
	// no request in that time. When the client retries, another replica serves it. Shorter silences
	// are normal where many processes share few processors: a healthy node may not run for half a
	// second.
	abandonAfter = 3 * silentAfter
	// minHedgeDelay keeps reads of very fast peers from being hedged because of noise.
	minHedgeDelay = 8 * time.Millisecond
)

// peerLocked returns the peer with an id, and creates it if necessary. The caller holds mu.
func (n *nodeState) peerLocked(id ring.NodeID) *peer {
	p := n.peers[id]
	if p == nil {
		p = newPeer(id)
		n.peers[id] = p
	}
	return p
}

// PeerOf is peerLocked for a caller that does not hold mu.
func (n *nodeState) PeerOf(id ring.NodeID) *peer {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.peerLocked(id)
}

// PeerIn is PeerOf without a lock, if the node is a member of the view.
func (n *nodeState) PeerIn(v *view, id ring.NodeID) *peer {
	if i, found := v.Ring.Index(id); found {
		return v.Peers[i]
	}
	return n.PeerOf(id)
}

// SetReach changes the reach of a node. Requests that wait for a change of reach are decided again.
func (n *nodeState) SetReach(id ring.NodeID, reach Reach) {
	n.mu.Lock()
	defer n.mu.Unlock()
	p := n.peerLocked(id)
	before := p.Reach()
	if before == reach {
		return
	}
	if reach >= Slow && before < Slow && n.starting.Load() {
		n.expectUnknown()
	}
	p.SetReach(reach)
	switch {
	case reach < Slow:
		if n.Step(owner.Event{Kind: owner.PeerLost, Node: id}); before >= Slow {
			p.ExpectUntil(0)
		}
	case before < Slow:
		n.Step(owner.Event{Kind: owner.PeerBack, Node: id})
	case reach != Up:
		n.Step(owner.Event{Kind: owner.Avoided, Node: id})
	}
	if reach == Up {
		n.Step(owner.Event{Kind: owner.Prompt, Node: id})
	}
	n.reachChanged()
}

// ReachOf returns the reach of a node.
func (n *nodeState) ReachOf(id ring.NodeID) Reach { return n.PeerOf(id).Reach() }

// Lost tells all waiting requests that the connection to a node broke. The node becomes Down,
// unless its reach is Unknown.
func (c *Coordinator) Lost(id ring.NodeID) {
	c.node.NoteLost(id)
	c.txns.DropBranches(id)
	c.node.Waiters.Lost(id)
}

// NoteLost notes that the connection to a node broke. The node becomes Down, unless its reach is Unknown.
func (n *nodeState) NoteLost(id ring.NodeID) {
	n.PeerOf(id).EndContact(n.Uptime())
	n.bypassShared(id)
	if n.ReachOf(id) != Unknown {
		n.SetReach(id, Down)
	}
}

// SetLate sets the 95th percentile of a node's latency, from which the delay before a hedge
// follows.
func (n *nodeState) SetLate(id ring.NodeID, d time.Duration) { n.PeerOf(id).SetLatency(d) }

// ReportSilent reports that a node has not answered in time, and returns how long it has been silent.
// If this process was not running, every node seems silent. Then no node is reported, because
// answers that have arrived meanwhile must be read first.
func (n *nodeState) ReportSilent(id ring.NodeID) (silent time.Duration) {
	if n.Timers.HasStalled() {
		return 0
	}
	if silent = n.Options.TimedOut(id); silent > lapseAfter {
		n.NotePeerPause()
	}
	return silent
}
