package replicate

import (
	"math/bits"

	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/op"
	"kvstore/cluster/owner"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/storage/vary"
)

// assign decides which fallbacks take the write in place of replicas that are down, and for which
// replicas this node keeps hints. It returns the positions that can acknowledge.
//
// In sloppy mode every replica that is down gets a fallback, while there are nodes. A soft primary that
// is no replica is itself the first of them. This node keeps hints for the replicas that get none, and
// in strict mode for all: these hints count for nothing. No fallback takes writes while the reach of a
// replica is unknown.
func (r *Replication) assign(usable, unknown uint64) (can uint64) {
	v, away := r.to.View, r.to.View.Placements[r.to.Partition].Writers()&^usable
	r.local, r.hinted, r.assigned = int(v.Local[r.to.Partition]), away, quorum.Assignment{}
	if away != 0 {
		defer r.shareHints(usable)
	}
	if r.local >= 0 && (away == 0 || r.to.Levels.Mode != op.Sloppy) {
		return usable
	}
	if r.local < 0 {
		r.assigned.Tried = 1 << uint(v.FallbackAt(r.to.Partition, v.Self))
		if near := away & r.to.Scope(); near != 0 {
			r.local = bits.TrailingZeros64(near)
			away &^= 1 << uint(r.local)
			usable |= 1 << uint(r.local)
		} else {
			r.hinted |= 1 << uint(r.to.Place().First(r.to.Levels.W)) // a foreign record is dropped together with its last hint
		}
	}
	filled := v.AssignFallbacks(r.to.Partition, away&^r.uncounted(), unknown&^r.uncounted(), &r.assigned, r.to.Levels.W)
	r.c.node.Metrics.FallbackWrites.Add(uint64(bits.OnesCount64(filled)))
	r.hinted &^= filled
	return usable | filled
}

// Reassign is assign for a write that is stored here already, by a ring that has come since.
func (r *Replication) Reassign() {
	usable, unknown := r.to.survey()
	r.local, r.hinted, r.assigned = r.to.View.ReplicaPosition(r.to.Partition, r.c.node.Options.Self), 0, quorum.Assignment{}
	r.tally, _ = r.tallyBy(r.to.View)
	if away := r.to.View.Placements[r.to.Partition].Writers() &^ usable; away != 0 && r.to.Levels.Mode == op.Sloppy {
		r.to.View.AssignFallbacks(r.to.Partition, away&^r.uncounted(), unknown&^r.uncounted(), &r.assigned, r.to.Levels.W)
	}
}

// replace is called when the node that serves a position will not acknowledge: the next fallback is
// asked. Where there is none, or none may be asked, this node keeps the hint. The caller holds mu.
func (r *Replication) replace(pos int) {
	if pos == r.to.OriginPos {
		r.to.OriginPos = -1 // it has not answered its client
	}
	bit := uint64(1) << uint(pos)
	without := r.tally
	without.Bad |= bit
	// A replica that may be up gets a hint only, unless the write needs the fallback.
	if (r.to.View.ReachOf(r.to.View.Lists[r.to.Partition][pos]) != quorum.Unknown || without.Hopeless()) && r.askFallback(pos) {
		return
	}
	r.tally.Bad |= bit
	r.addHint(pos)
}

// askFallback sends the object to the next fallback that can be reached; false when there is none. The
// caller holds mu.
func (r *Replication) askFallback(pos int) bool {
	for r.to.Levels.Mode == op.Sloppy {
		r.assigned.Undecided = false
		if !r.to.View.AssignFallback(r.to.Partition, pos, &r.assigned, r.to.Levels.W) {
			if r.assigned.Undecided {
				continue
			}
			return false
		}
		if r.resend(pos) {
			r.c.node.Metrics.FallbackWrites.Add(1)
			return true
		}
	}
	return false
}

// askFallbacks sends the object to fallbacks of some late replicas. Replicas that a relay was
// to serve get it directly. The caller holds mu.
func (r *Replication) askFallbacks(late uint64) {
	var sent uint64
	for set := r.relays; set != 0; set &= set - 1 {
		sent |= r.unrelay(bits.TrailingZeros64(set))
	}
	for set := late &^ sent; set != 0; set &= set - 1 {
		r.askFallback(bits.TrailingZeros64(set))
	}
}

// AddHints adds the hints that this node keeps to what is stored with the object. If there is no room
// for a hint, comparing replicas finds what is missing. But a foreign record is not stored without any.
func (r *Replication) AddHints(s *replica.Scratch, size int) error {
	if r.hinted == 0 {
		return nil
	}
	kept := false
	for set := r.hinted; set != 0; set &= set - 1 {
		target := r.to.View.IDAt(r.to.Partition, bits.TrailingZeros64(set))
		var ok bool
		s.Beside, ok = r.c.node.Options.Hints.Add(s.Beside, target, r.to.Key, size)
		kept = kept || ok
	}
	if !kept && r.to.View.Local[r.to.Partition] < 0 {
		return op.ErrOverloaded
	}
	return nil
}

// DeferHints is for an object that was stored without AddHints. The replication then keeps a hint for each
// replica that it cannot reach.
func (r *Replication) DeferHints() { r.hinted = 0 }

// UndoHints takes back what AddHints has added: the batch was not stored.
func (r *Replication) UndoHints() {
	for set := r.hinted; set != 0; set &= set - 1 {
		r.c.node.Options.Hints.Undo(r.to.View.IDAt(r.to.Partition, bits.TrailingZeros64(set)))
	}
}

// addHint keeps a hint for a replica that will not get the stored object from this write. The caller
// holds mu.
func (r *Replication) addHint(pos int) {
	if bit := uint64(1) << uint(pos); r.hinted&bit == 0 {
		r.hinted |= bit
		r.c.node.HintObject(r.to.View.IDAt(r.to.Partition, pos), r.to.Key, r.payload.Object, r.payload.IsList)
	}
}

// Choose decides which nodes are to acknowledge. It returns op.ErrNoQuorum if they are too few, and
// message.ErrUndecided if more may be up.
func (r *Replication) Choose() error {
	v, partition := r.to.View, r.to.Partition
	here := int(v.Local[partition])
	t, possible := r.tallyBy(v)
	usable, unknown := r.to.survey()
	t.Bad = v.Placements[partition].Writers() &^ r.assign(usable, unknown)
	switch lacks := t.Hopeless() || here < 0 && unknown != 0; {
	case !possible:
		return op.ErrNoQuorum
	case lacks && (unknown != 0 || v.Undecided(partition, r.to.Levels.Mode, r.to.Levels.W)):
		return message.ErrUndecided
	case lacks:
		return op.ErrNoQuorum
	}
	// Replicas before this one in the preference list may still run writes.
	if r.tally = t; here >= 0 && quorum.First(0, usable&r.to.Scope()) != here {
		r.c.node.Note(owner.StandIn, partition)
	}
	return nil
}

// ChooseBy is Choose for a caller that has surveyed the partition, and has found that the tally can be met.
func (r *Replication) ChooseBy(t *quorum.Tally, usable, unknown uint64) {
	r.tally = *t
	r.assign(usable, unknown)
}

// SufficesWith reports whether this node and the one at a position are a quorum of the chosen nodes. If that one
// has forwarded the write, it needs no further answer.
func (r *Replication) SufficesWith(pos int) bool {
	if vary.Ride.IsSkipped() {
		return false
	}
	areReplicas := pos >= 0 && r.local >= 0
	return areReplicas && r.tally.MetBy(1<<uint(pos)|1<<uint(r.local)) && r.passedOver() == 0
}

// BecomeStrict raises the write to a majority of the replicas themselves. isChosen says that
// the nodes for its present levels are chosen.
func (r *Replication) BecomeStrict(isChosen bool) error {
	if r.to.Strict = true; r.to.Grant.IsLocal() {
		r.c.node.Owner.Release(&r.to.Grant)
		r.to.Grant = owner.Grant{}
	}
	if !r.to.IsMajority() {
		r.to.OriginPos = -1
	} else if r.to.Levels.Mode == op.Strict && isChosen {
		return nil
	}
	r.to.Levels = quorum.RaiseToStrict(r.to.Levels, r.to.View.Placements[r.to.Partition].N)
	return r.FindMajority()
}

// BarFallbacks raises a write that is not strict to a majority of the replicas themselves.
func (r *Replication) BarFallbacks() error {
	if r.to.Strict || r.to.Levels.Mode == op.NoFallbacks {
		return nil
	}
	if r.to.Levels.Mode = op.NoFallbacks; !r.to.IsMajority() {
		r.to.Levels.W, r.to.OriginPos = op.Quorum, -1
	}
	return r.FindMajority()
}

// FindMajority decides anew which replicas can acknowledge the write.
func (r *Replication) FindMajority() error {
	if r.to.View.Local[r.to.Partition] < 0 {
		return op.ErrNoQuorum
	}
	usable, unknown := r.to.survey()
	r.tally, _ = r.tallyBy(r.to.View)
	if r.tally.Bad = r.to.View.Placements[r.to.Partition].Writers() &^ r.assign(usable, unknown) &^ unknown; r.tally.Hopeless() {
		return op.ErrNoQuorum
	}
	return nil
}
