package reads

import (
	"kvstore/cluster/quorum"
	"kvstore/cluster/vclock"
)

// A linearizable read returns a version that no other one has replaced before the read began. If a majority already
// had that version while the read was submitted, it was the current one then; see op.Sight.WasCurrent. For a read
// that a Sync validates, the local copy can tell:
//
//	at P             no write of the key awaits its acknowledgements, and none of its term has failed
//	at a replica A   A and P are a majority, and P has had all that A has

// decided is a version of a key that a majority had when a read was submitted.
type decided struct {
	isKnown bool
	event   vclock.Dot
}

// decidedHere returns the version of the local copy, if a majority has it. At P the read has just run.
func (c *Coordinator) decidedHere(v *quorum.View, r *syncRead) (d decided) {
	replica, seen := c.node.Options.Replica, r.req.Sight
	if c.node.MayBecomeStrict(v, r.key.Token) {
		return d
	}
	if r.ran {
		replica.Unparked(r.key.Token, func() { // a write may store its record, and then count itself
			d = decided{!c.txns.MayLackMajority(v, r.partition, r.key.Token, seen.Term), seen.Event}
		})
		return d
	}
	s, ready, err := replica.TryRead(r.key)
	if seen.WasCold = !ready; ready && err == nil {
		d = decided{true, s.Object.NewestDot()}
	}
	replica.Release(s)
	return d
}

// noteCurrent completes the Sight of a read that its peers have validated.
func (r *syncRead) noteCurrent() {
	if r.decided.isKnown {
		r.req.Sight.WasCurrent = r.req.Sight.Event == r.decided.event
	}
}

// needsFirstReplica reports whether a hedge would gain nothing. Other replicas could not complete the Sight, so the
// owner of the read would ask P anyway.
func (r *syncRead) needsFirstReplica() bool { return r.decided.isKnown && !r.ran }
