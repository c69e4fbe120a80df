package coordinator

import (
	"math/bits"

	"kvstore/cluster/op"
	"kvstore/cluster/owner"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
)

// assign decides which fallbacks take the write in place of replicas that are down, and for which
// replicas this node keeps hints. It returns the positions that can acknowledge.
//
// In sloppy mode every replica that is down gets a fallback, while there are nodes. A soft primary that
// is no replica is itself the first of them. This node keeps hints for the replicas that get none, and
// in strict mode for all: these hints count for nothing. No fallback takes writes while the reach of a
// replica is unknown.
func (r *replication) assign(usable, unknown uint64) (can uint64) {
	v, away := r.v, r.v.placements[r.part].writers()&^usable
	r.local, r.hinted, r.assigned = int(v.local[r.part]), away, assignment{}
	if r.local >= 0 && (away == 0 || r.levels.Mode != op.Sloppy) {
		return usable
	}
	if r.local < 0 {
		r.assigned.tried = 1 << uint(v.fallbackAt(r.part, v.self))
		if away != 0 {
			r.local = bits.TrailingZeros64(away)
			away &= away - 1
			usable |= 1 << uint(r.local)
		} else {
			r.hinted |= 1 // a foreign record is dropped together with its last hint
		}
	}
	filled := v.assignFallbacks(r.part, away, unknown, &r.assigned, r.levels.W.IsLocal())
	r.c.Metrics.FallbackWrites.Add(uint64(bits.OnesCount64(filled)))
	r.hinted &^= filled
	return usable | filled
}

// reassign is assign for a write that is stored here already, by a ring that has come since.
func (r *replication) reassign() {
	usable, _, unknown := r.v.survey(r.part)
	r.local, r.hinted, r.assigned = r.v.replicaPosition(r.part, r.c.o.Self), 0, assignment{}
	r.tally, _ = r.tallyBy(r.v)
	if away := r.v.placements[r.part].writers() &^ usable; away != 0 && r.levels.Mode == op.Sloppy {
		r.v.assignFallbacks(r.part, away, unknown, &r.assigned, r.levels.W.IsLocal())
	}
}

// replace is called when the node that serves a position will not acknowledge: the next fallback is
// asked. Where there is none, or none may be asked, this node keeps the hint. The caller holds mu.
func (r *replication) replace(pos int) {
	if pos == r.originPos {
		r.originPos = -1 // it has not answered its client
	}
	bit := uint64(1) << uint(pos)
	without := r.tally
	without.bad |= bit
	// A replica that may be up gets a hint only, unless the write needs the fallback.
	if (r.v.reachOf(r.v.lists[r.part][pos]) != Unknown || without.hopeless()) && r.askFallback(pos) {
		return
	}
	r.tally.bad |= bit
	r.addHint(pos)
}

// askFallback sends the object to the next fallback that can be reached; false when there is none. The
// caller holds mu.
func (r *replication) askFallback(pos int) bool {
	for r.levels.Mode == op.Sloppy {
		r.assigned.undecided = false
		if !r.v.assignFallback(r.part, pos, &r.assigned, r.levels.W.IsLocal()) {
			if r.assigned.undecided {
				continue
			}
			return false
		}
		if r.resend(pos) {
			r.c.Metrics.FallbackWrites.Add(1)
			return true
		}
	}
	return false
}

// askFallbacks sends the object to fallbacks of the replicas that are late. Replicas that a relay was
// to serve get it directly. The caller holds mu.
func (r *replication) askFallbacks(late uint64) {
	var sent uint64
	for set := r.relays; set != 0; set &= set - 1 {
		sent |= r.unrelay(bits.TrailingZeros64(set))
	}
	for set := late &^ sent; set != 0; set &= set - 1 {
		r.askFallback(bits.TrailingZeros64(set))
	}
}

// addHints adds the hints that this node keeps to what is stored with the object. If there is no room
// for a hint, comparing replicas finds what is missing. But a foreign record is not stored without any.
func (r *replication) addHints(s *replica.Scratch, size int) error {
	kept := false
	for set := r.hinted; set != 0; set &= set - 1 {
		target := r.v.idAt(r.part, bits.TrailingZeros64(set))
		var ok bool
		s.Beside, ok = r.c.o.Hints.Add(s.Beside, target, r.key, size)
		kept = kept || ok
	}
	if !kept && r.v.local[r.part] < 0 {
		return op.ErrOverloaded
	}
	return nil
}

// undoHints takes back what addHints has added: the batch was not stored.
func (r *replication) undoHints() {
	for set := r.hinted; set != 0; set &= set - 1 {
		r.c.o.Hints.Undo(r.v.idAt(r.part, bits.TrailingZeros64(set)))
	}
}

// addHint keeps a hint for a replica that will not get the stored object from this write. The caller
// holds mu.
func (r *replication) addHint(pos int) {
	if bit := uint64(1) << uint(pos); r.hinted&bit == 0 {
		r.hinted |= bit
		r.c.hintObject(r.v.idAt(r.part, pos), r.key, r.enc, r.many)
	}
}

// hintTask keeps a hint of an object that is stored already.
type hintTask struct {
	c      *Coordinator
	target ring.NodeID
	key    replica.Key
	size   int
	added  bool
}

// hintLater keeps a hint for a replica that has not taken an object stored here.
func (c *Coordinator) hintLater(target ring.NodeID, k replica.Key, size int) {
	k.Name = append([]byte(nil), k.Name...)
	c.o.Replica.Do(&hintTask{c: c, target: target, key: k, size: size})
}

// Key implements replica.Task.
func (t *hintTask) Key() replica.Key { return t.key }

// Keep implements replica.Task.
func (t *hintTask) Keep() {}

// Apply implements replica.Task.
func (t *hintTask) Apply(s *replica.Scratch) ([]byte, error) {
	if s.Found {
		s.Beside, t.added = t.c.o.Hints.Add(s.Beside, t.target, t.key, t.size)
	}
	return nil, nil
}

// Done implements replica.Task. If there is no hint, because it could not be stored or because the
// object is gone, comparing replicas has to find what the target misses.
func (t *hintTask) Done(err error) {
	if err != nil && t.added {
		t.c.o.Hints.Undo(t.target)
	}
	if err != nil || !t.added {
		t.c.o.Missed(t.c.view.Load().ring.PartitionOf(t.key.Token))
	}
}

// hintObject keeps a hint of an object, or of each effect if the object is a list of entries.
func (c *Coordinator) hintObject(target ring.NodeID, k replica.Key, object []byte, many bool) {
	for key, effect := range objectsIn(k, object, many) {
		c.hintLater(target, key, len(effect))
	}
}

// isAlone reports whether no other node gets the write.
func (r *replication) isAlone() bool {
	return len(r.v.lists[r.part]) == 1 && r.local == 0 && r.v.local[r.part] == 0
}

// choose decides which nodes are to acknowledge. It returns op.ErrNoQuorum if they are too few, and
// errUndecided if more may be up.
func (r *replication) choose() error {
	v, part := r.v, r.part
	here := int(v.local[part])
	t, possible := r.tallyBy(v)
	usable, _, unknown := v.survey(part)
	t.bad = v.placements[part].writers() &^ r.assign(usable, unknown)
	switch lacks := t.hopeless() || here < 0 && unknown != 0; {
	case !possible:
		return op.ErrNoQuorum
	case lacks && (unknown != 0 || v.undecided(part, r.levels.Mode, r.levels.W.IsLocal())):
		return errUndecided
	case lacks:
		return op.ErrNoQuorum
	}
	// Replicas before this one in the preference list may still run writes.
	if r.tally = t; here >= 0 && first(usable, usable) != here {
		r.c.note(owner.Stale, part)
	}
	return nil
}

// becomeStrict raises the write to a majority of the replicas themselves. isChosen says that
// the nodes for its present levels are chosen.
func (r *replication) becomeStrict(isChosen bool) error {
	r.strict = true
	if !r.levels.W.IsMajority(r.v.placements[r.part].n) {
		r.originPos = -1
	} else if r.levels.Mode == op.Strict && isChosen {
		return nil
	}
	r.levels = raise(r.levels, r.v.placements[r.part].n)
	return r.findMajority()
}

// findMajority decides anew which replicas can acknowledge the write.
func (r *replication) findMajority() error {
	if r.v.local[r.part] < 0 {
		return op.ErrNoQuorum
	}
	usable, _, unknown := r.v.survey(r.part)
	r.tally, _ = r.tallyBy(r.v)
	if r.tally.bad = r.v.placements[r.part].writers() &^ r.assign(usable, unknown) &^ unknown; r.tally.hopeless() {
		return op.ErrNoQuorum
	}
	return nil
}
