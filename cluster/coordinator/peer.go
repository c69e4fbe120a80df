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
	id    ring.NodeID
	reach atomic.Uint32
	// p95 is the 95th percentile of the peer's latency, in nanoseconds; 0 if unknown.
	p95 atomic.Int64
	// epoch is the newest ring that the peer is known to have, from its replies to writes.
	epoch atomic.Uint64
	// diskRefuses says that the peer's disk has refused the last write that was sent there.
	diskRefuses atomic.Bool
	// leaving says that the peer has turned a write away because it is about to stop. It still answers.
	leaving atomic.Bool
	// expected is until when the peer counts as running although it cannot be used; see Coordinator.sinceCreated.
	expected atomic.Int64
	heard    atomic.Uint64 // the peer's bypass count, as it last told this node
	contact  contact
	told     uint64 // guarded by bypasses.mu: this node's bypass count, as it last told the peer
}

// noteRing notes that a peer has run a write, and the epoch of its ring.
func (p *peer) noteRing(epoch ring.Epoch) {
	if p.epoch.Load() < uint64(epoch) {
		p.epoch.Store(uint64(epoch))
	}
	if p.diskRefuses.Load() {
		p.diskRefuses.Store(false)
	}
}

func (p *peer) reachNow() Reach { return Reach(p.reach.Load()) }

// hedgeDelay returns how long a read waits for the peer before it asks another replica.
func (p *peer) hedgeDelay() time.Duration {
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
	// stalledAfter is how late timers fire on a node that was not running itself.
	stalledAfter = silentAgainAfter / 2
	// minHedgeDelay keeps reads of very fast peers from being hedged because of noise.
	minHedgeDelay = 2 * tick
)

// peerLocked returns the peer with an id, and creates it if necessary. The caller holds mu.
func (c *Coordinator) peerLocked(id ring.NodeID) *peer {
	p := c.peers[id]
	if p == nil {
		p = &peer{id: id}
		c.peers[id] = p
	}
	return p
}

// peerOf is peerLocked for a caller that does not hold mu.
func (c *Coordinator) peerOf(id ring.NodeID) *peer {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.peerLocked(id)
}

// peerIn is peerOf without a lock, if the node is a member of the view.
func (c *Coordinator) peerIn(v *view, id ring.NodeID) *peer {
	if i, found := v.ring.Index(id); found {
		return v.peers[i]
	}
	return c.peerOf(id)
}

// SetReach changes the reach of a node. Requests that wait for a change of reach are decided again.
func (c *Coordinator) SetReach(id ring.NodeID, reach Reach) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.peerLocked(id)
	before := p.reachNow()
	if before == reach {
		return
	}
	if reach >= Slow && before < Slow && c.starting.Load() {
		c.expectUnknown()
	}
	if p.reach.Store(uint32(reach)); before < Slow {
		p.leaving.Store(false)
	}
	switch {
	case reach < Slow:
		if c.Step(owner.Event{Kind: owner.PeerLost, Node: id}); before >= Slow {
			p.expected.Store(0)
		}
	case before < Slow:
		c.Step(owner.Event{Kind: owner.PeerBack, Node: id})
	case reach != Up:
		c.Step(owner.Event{Kind: owner.Avoided, Node: id})
	}
	if reach == Up {
		c.Step(owner.Event{Kind: owner.Prompt, Node: id})
	}
	c.reachChanged()
}

// ReachOf returns the reach of a node.
func (c *Coordinator) ReachOf(id ring.NodeID) Reach { return c.peerOf(id).reachNow() }

// Lost tells all waiting requests that the connection to a node broke. The node becomes Down,
// unless its reach is Unknown.
func (c *Coordinator) Lost(id ring.NodeID) {
	c.endContact(id)
	c.bypassShared(id)
	if c.ReachOf(id) != Unknown {
		c.SetReach(id, Down)
	}
	c.dropBranches(id)
	ids, ws := c.pending.all()
	for i, w := range ws {
		w.lost(ids[i], id)
	}
}

// SetLate sets the 95th percentile of a node's latency, from which the delay before a hedge
// follows.
func (c *Coordinator) SetLate(id ring.NodeID, d time.Duration) { c.peerOf(id).p95.Store(int64(d)) }

// timedOut reports that a node has not answered in time, and returns how long it has been silent.
// If this process was not running, every node seems silent. Then no node is reported, because
// answers that have arrived meanwhile must be read first.
func (c *Coordinator) timedOut(id ring.NodeID) (silent time.Duration) {
	if c.timers.delay.Load() > int64(stalledAfter) {
		return 0
	}
	if silent = c.o.TimedOut(id); silent > lapseAfter {
		c.notePeerPause()
	}
	return silent
}
