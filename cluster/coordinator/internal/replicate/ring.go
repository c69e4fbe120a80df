package replicate

import (
	"math/bits"
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/owner/term"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
)

// tallyBy returns the tally of the write's level by a view.
func (r *Replication) tallyBy(v *quorum.View) (t quorum.Tally, possible bool) {
	place := v.Placements[r.to.Partition]
	if r.to.Origin != 0 && r.to.Levels.W.IsNearby() {
		place = v.PlacementFor(r.to.Partition, r.to.Origin)
	}
	return quorum.NewWriteTally(r.to.Levels.W, &place)
}

// otherRing is called when a node has refused the object because one of the two rings is older: that
// node's or this node's. A replica that refuses is up and answers reads, so no fallback may count in
// its place: the write waits for the ring. The caller holds mu.
func (r *Replication) otherRing(pos int, from ring.NodeID, epoch ring.Epoch) error {
	if pos == r.to.OriginPos {
		r.to.OriginPos = -1 // it has not answered its client
	}
	r.payload.Replies = nil
	bit := uint64(1) << uint(pos)
	if r.assigned.Fallback[pos] != 0 && from == r.to.View.IDAt(r.to.Partition, pos) {
		r.assigned.Fallback[pos] = 0
		r.tally.OK &^= bit
	}
	r.behind, r.refusing = r.behind|bit, r.refusing|bit
	r.outdated = r.outdated || epoch > r.to.View.Epoch
	if v := r.c.node.View(); v != r.to.View {
		return r.recount(v)
	}
	r.c.node.Timers.Set(r.id, inflight.WakeRing, inflight.RingWait)
	return errWaits
}

// ringChanged is called when this node has a new ring, and when a node may have fetched the ring that
// this one has. The caller holds mu.
func (r *Replication) ringChanged() error {
	if v := r.c.node.View(); v.Changed(r.to.Partition, r.to.View) || r.behind != 0 && v != r.to.View {
		return r.recount(v)
	}
	again := r.behind &^ r.tally.OK &^ r.tally.Bad
	r.behind = 0
	if again == 0 {
		return errWaits
	}
	for ; again != 0; again &= again - 1 {
		if pos := bits.TrailingZeros64(again); !r.resend(pos) {
			r.replace(pos)
		}
	}
	return r.decide()
}

// recount counts a stored write by a ring in which its partition has changed. The acknowledgements of
// nodes that are still replicas count; the other replicas get the object. Its messages have a new id,
// because positions mean other nodes now. The caller holds mu.
func (r *Replication) recount(v *quorum.View) error {
	if r.to.Strict && !r.c.node.KeepsRule(term.Resume) {
		r.to.OriginPos = -1
		return nil
	}
	var holds quorum.NodeList
	for set := r.tally.OK; set != 0; set &= set - 1 {
		if pos := bits.TrailingZeros64(set); r.assigned.Fallback[pos] == 0 {
			holds.Add(r.to.View.IDAt(r.to.Partition, pos))
		}
	}
	if r.to.OriginPos >= 0 {
		// Its own acknowledgement may have answered its client by the old ring. It gets an answer in
		// any case, but the operation does not run again.
		r.to.OriginPos, r.final = -1, true
	}
	defer r.c.node.Waiters.Remove(r.id) // a node that asks for the lead meanwhile must find the write
	r.id, r.payload.Replies = 0, nil
	r.to.Follow(v)
	r.recounts, r.relays, r.takesFallbacks = true, 0, false
	r.behind, r.refusing, r.outdated = 0, 0, false
	r.sent, r.waits = time.Now(), r.to.Deadline
	r.Reassign()
	for _, id := range holds.All() {
		// A partner has acknowledged a strict write without knowing the promises of its position.
		if pos := v.ReplicaPosition(r.to.Partition, id); pos >= 0 && (!r.to.Strict || id == v.Self) {
			r.tally.OK |= 1 << uint(pos)
		}
	}
	r.c.node.Metrics.Recounted.Add(1)
	return r.distribute()
}
