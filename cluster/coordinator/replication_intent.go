package coordinator

import (
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/owner"
	"kvstore/cluster/replica"
	"kvstore/cluster/vclock"
)

// Intent describes an operation on a key of the default mode to package owner. For a strict key, strictIntent
// does.
func (r *replication) Intent(depends bool) owner.Intent {
	place := &r.to.View.Placements[r.to.Partition]
	return owner.Intent{
		Depends: depends, Majority: !depends && r.isOrdered(), Fallback: r.to.View.Local[r.to.Partition] < 0,
		// A node knows that a partition is settled only while it agrees with the others about which nodes live.
		Wary: r.to.Levels.Mode == op.Strict && place.Overlap(r.to.Levels.W, r.to.Levels.W),
	}
}

func strictIntent(depends bool, held *vclock.Object) owner.Intent {
	return owner.Intent{Depends: depends, Strict: true, Record: held.Term, Absent: held.Empty()}
}

// isOrdered reports whether a plain write keeps the rules of the lead: that makes it wait for no node in
// trouble. Below a majority it would need more nodes than its level does.
func (r *replication) isOrdered() bool {
	c, v := r.c, r.to.View
	if !r.to.Levels.W.IsMajority(v.Placements[r.to.Partition].N) || c.node.RefusedLastWrite() || c.node.View().Leaving {
		return false
	}
	passesOver := false // the client's node has not chosen the replica that this one would
	for pos, m := range v.Lists[r.to.Partition] {
		switch p := v.Peers[m]; {
		case p.ID == v.Self:
		case c.node.AnswersSoon(p):
			passesOver = passesOver || pos < int(v.Local[r.to.Partition])
		case p.Reach() != Down: // a node that is down is not asked for the lead
			return false
		case !passesOver && c.node.LeadHolder(v, r.to.Partition, r.to.Levels.W) < 0: // no other replica is known to write
			return false
		}
	}
	return true
}

// AnswersSoon reports whether a request for a lead would not wait long for a peer. A node that has just
// come back is Suspect for some of its peers, and Up for others.
func (n *nodeState) AnswersSoon(p *peer) bool {
	switch p.Reach() {
	case Up:
		return true
	case Suspect:
		return n.Options.Silent(p.ID) < silentAfter
	case Slow:
		return false
	}
	return p.IsExpected(n.UptimeAt(time.Now()))
}

// Expect notes that the connection with a peer is likely to stand in a moment.
func (n *nodeState) Expect(p *peer) {
	p.ExpectUntil(n.UptimeAt(time.Now().Add(silentAfter)))
}

// expectUnknown expects the nodes that are still Unknown. It is called when a node that starts gets one of
// its first connections. The caller holds mu.
func (n *nodeState) expectUnknown() {
	for _, p := range n.peers {
		if p.Reach() == Unknown {
			n.Expect(p)
		}
	}
}

// EndsExpired reports whether a write replaces a value that had expired when it ran, and is the one to
// report that. The caller holds the key's lock.
func (r *replication) EndsExpired(s *replica.Scratch, k replica.Key, ranAt int64) bool {
	// Below a majority, the acknowledgements do not show what this copy has missed.
	return r.c.node.Options.Replica.OwesExpiry(s, k, ranAt) && (r.to.Levels.W.IsMajority(r.to.View.Placements[r.to.Partition].N) || !r.c.node.IsUnsettled(r.to.Partition))
}
