package coordinator

import (
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/owner"
	"kvstore/cluster/replica"
	"kvstore/cluster/vclock"
)

// intent describes an operation on a key of the default mode to package owner. For a strict key, strictIntent
// does.
func (r *replication) intent(depends bool) owner.Intent {
	place := &r.v.placements[r.part]
	return owner.Intent{
		Depends: depends, Majority: !depends && r.isOrdered(), Fallback: r.v.local[r.part] < 0,
		// A node knows that a partition is settled only while it agrees with the others about which nodes live.
		Wary: r.levels.Mode == op.Strict && place.overlap(r.levels.W, r.levels.W),
	}
}

func strictIntent(depends bool, held *vclock.Object) owner.Intent {
	return owner.Intent{Depends: depends, Strict: true, Record: held.Term, Absent: held.Empty()}
}

// isOrdered reports whether a plain write keeps the rules of the lead: that makes it wait for no node in
// trouble. Below a majority it would need more nodes than its level does.
func (r *replication) isOrdered() bool {
	c, v := r.c, r.v
	if !r.levels.W.IsMajority(v.placements[r.part].n) || c.diskRefuses.Load() || c.view.Load().leaving {
		return false
	}
	passesOver := false // the client's node has not chosen the replica that this one would
	for pos, m := range v.lists[r.part] {
		switch p := v.peers[m]; {
		case p.id == v.self:
		case c.answersSoon(p):
			passesOver = passesOver || pos < int(v.local[r.part])
		case p.reachNow() != Down: // a node that is down is not asked for the lead
			return false
		case !passesOver && c.holderOf(v, r.part, r.levels.W) < 0: // no other replica is known to write
			return false
		}
	}
	return true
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

// expectUnknown expects the nodes that are still Unknown. It is called when a node that starts gets one of
// its first connections. The caller holds mu.
func (c *Coordinator) expectUnknown() {
	for _, p := range c.peers {
		if p.reachNow() == Unknown {
			c.expect(p)
		}
	}
}

// endsExpired reports whether a write replaces a value that had expired when it ran, and is the one to
// report that. The caller holds the key's lock.
func (r *replication) endsExpired(s *replica.Scratch, k replica.Key, ranAt int64) bool {
	// Below a majority, the acknowledgements do not show what this copy has missed.
	return r.c.o.Replica.OwesExpiry(s, k, ranAt) && (r.levels.W.IsMajority(r.v.placements[r.part].n) || !r.c.isUnsettled(r.part))
}
