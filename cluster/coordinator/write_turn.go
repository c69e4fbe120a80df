package coordinator

import (
	"time"

	"kvstore/cluster/ring"
)

// A plain write does not depend on the value, and acknowledgements order it among its like. But it would
// not last beside an INCR or an APPEND at another node, whose result contains the older value. So it takes
// its turn: it keeps the rules of the lead, as long as that makes it wait for no node in trouble.

// takesTurn reports whether the write keeps the rules of the lead even if it is plain. Below a majority it
// would need more nodes for that than its level does.
func (w *writeOp) takesTurn() bool {
	c, v := w.c, w.v
	if !w.levels.W.IsMajority(v.placements[w.part].n) || c.diskRefuses.Load() || c.view.Load().leaving {
		return false
	}
	passesOver := false // the client's node has not chosen the replica that this one would
	for pos, m := range v.lists[w.part] {
		switch p := v.peers[m]; {
		case p.id == v.self:
		case c.answersSoon(p):
			passesOver = passesOver || pos < int(v.local[w.part])
		case !passesOver || p.reachNow() != Down: // a node that is down is not asked for the lead
			return false
		}
	}
	return true
}

// awaitsTurn reports whether one of some reasons keeps even a plain write from running at once.
func (w *writeOp) awaitsTurn(reasons uint32) bool {
	return w.v.states[w.part].needs.Load()&reasons != 0 && w.takesTurn()
}

// answersSoon reports whether a request for a lead would not wait long for a peer. A node that has just
// come back is Suspect for some of its peers, and Up for others.
func (c *Coordinator) answersSoon(p *peer) bool {
	switch p.reachNow() {
	case Up:
		return true
	case Suspect:
		return c.o.Silent(p.id) < silentAfter
	case Slow:
		return false
	}
	return c.sinceCreated(time.Now()) < p.expected.Load()
}

// expect notes that the connection with a peer is likely to stand in a moment.
func (c *Coordinator) expect(p *peer) {
	p.expected.Store(c.sinceCreated(time.Now().Add(silentAfter)))
}

// expectAsker expects a node that asks for a lead.
func (c *Coordinator) expectAsker(id ring.NodeID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.expect(c.peerLocked(id))
}

// expectUnknown expects the nodes that are still Unknown. It is called when a node that starts gets one of
// its first connections.
func (c *Coordinator) expectUnknown() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range c.peers {
		if p.reachNow() == Unknown {
			c.expect(p)
		}
	}
}
