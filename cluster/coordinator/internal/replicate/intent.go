package replicate

import (
	"kvstore/cluster/op"
	"kvstore/cluster/owner"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/vclock"
)

// Intent describes an operation on a key of the default mode to package owner. For a strict key, StrictIntent
// does.
func (r *Replication) Intent(depends bool) owner.Intent {
	place := &r.to.View.Placements[r.to.Partition]
	return owner.Intent{
		Depends: depends, Majority: !depends && r.isOrdered(),
		Fallback: r.to.View.Local[r.to.Partition] < 0 || r.c.node.CannotElect(r.to.View, r.to.Partition),
		// A node knows that a partition is settled only while it agrees with the others about which nodes live.
		Wary: r.to.Levels.Mode == op.Strict && place.Overlap(r.to.Levels.W, r.to.Levels.W),
	}
}

// StrictIntent describes an operation on the record of a strict key to package owner.
func (c *Coordinator) StrictIntent(depends bool, k replica.Key, held *vclock.Object) owner.Intent {
	i := owner.Intent{Depends: depends, Strict: true, Record: held.Term, Absent: held.Empty()}
	i.OnlyStrict = i.Absent && c.node.IsStrictEverywhere(k.DB, k.Name)
	return i
}

// isOrdered reports whether a plain write keeps the rules of the lead: that makes it wait for no node in
// trouble. Below a majority it would need more nodes than its level does.
func (r *Replication) isOrdered() bool {
	c, v := r.c, r.to.View
	if !r.to.IsQuorum() || c.node.RefusedLastWrite() || c.node.View().Leaving {
		return false
	}
	// Another node may still write by the ring before a switch, or because the client's node has passed over it.
	hasRival := v.MoveOf(r.to.Partition).Switched
	hasOutlier, usable, unusable := false, 0, 0
	for pos, m := range v.Lists[r.to.Partition] {
		p := v.Peers[m]
		if r.to.Scope()>>uint(pos)&1 == 0 {
			continue
		}
		if p.ID == v.Self || p.Reach() > quorum.Slow {
			usable++
		} else {
			unusable++
		}
		switch {
		case p.ID == v.Self:
		case c.node.AnswersSoon(p):
			hasRival = hasRival || pos < int(v.Local[r.to.Partition])
		case p.Reach() == quorum.Slow && p.IsOutlier():
			hasOutlier = true
		case p.Reach() != quorum.Down: // a node that is down is not asked for the lead
			return false
		case !hasRival && c.node.LeadHolder(v, r.to.Partition, r.to.Levels.W) < 0: // no other replica is known to write
			return false
		}
	}
	// An outlier leads nothing, so the others still hand over. But neither the lead nor the read after it may wait for one.
	return !hasOutlier || usable > unusable && !c.node.Owner.AwaitsOnlyOutliers(r.to.Lead())
}

// EndsExpired reports whether a write replaces a value that had expired when it ran, and is the one to
// report that. The caller holds the key's lock.
func (r *Replication) EndsExpired(s *replica.Scratch, k replica.Key, ranAt int64) bool {
	// Below a majority, the acknowledgements do not show what this copy has missed.
	return r.c.node.Options.Replica.OwesExpiry(s, k, ranAt) && (r.to.IsQuorum() || !r.c.node.IsUnsettled(r.to.Lead()))
}
