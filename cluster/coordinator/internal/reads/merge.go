package reads

import (
	"bytes"
	"encoding/binary"
	"errors"
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/internal/outbox"
	"kvstore/cluster/coordinator/internal/progress"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/flush"
	"kvstore/cluster/liveness"
	"kvstore/cluster/op"
	"kvstore/cluster/owner/term"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/cluster/vclock"
)

// mergeTask merges an object that another node has sent into the local copy. This node stores it as
// a replica or as a fallback. A merge has no deadline, because the object may belong to a write
// that was acknowledged without this node.
type mergeTask struct {
	arrival
	c           *Coordinator
	v           *quorum.View
	from        ring.NodeID
	id          uint64
	flags       wire.Flags
	key         replica.Key
	object      []byte
	origin      uint64
	epoch       ring.Epoch // of the sender's ring
	body        []byte
	links       []byte
	proofs      []byte // a list, for the object or for the entries
	kept        bool
	mem         []byte
	stale       bool
	differs     bool          // see wire.Differs
	uncounted   bool          // the answer to a strict object does not count toward a majority
	decided     bool          // the object is an effect of a committed entry; its message has the term to obey
	many        bool          // the object is a list of entries
	awaitsVouch bool          // see wire.Unflushed
	isShipped   bool          // it comes from another data centre, and no write waits for it
	pulls       uint8         // how often it has waited; see awaitGap
	tried       chan struct{} // Done closes it; nil unless mergeAgain waits
	repaired    bool          // the local copy was damaged, and the other replicas were asked
	msg         wire.Message  // the answer; here, because it would escape to the heap
	enc         []byte        // the object after the merge, when stale
	target      ring.NodeID   // the replica that this node is a fallback for; 0 if it is a replica
	signs       *progress.Run // while a long merge gets on, else nil
	finished    func(error)   // takes the outcome of a merge that this node has begun; else nil
}

// AcceptReplicate merges an object of another node.
func (c *Coordinator) AcceptReplicate(v *quorum.View, from ring.NodeID, m *wire.Message) {
	// This node must be a fallback by its own ring, too. A node that leaves the cluster is none any
	// more: it holds nothing, and is about to stop.
	if p := v.Ring.PartitionOf(m.Token); !v.Stores(p) && !v.IsFallbackFor(p, m) {
		c.node.Reject(from, m, c.node.MisplacedStatus(v, m), "")
		return
	}
	t := c.merges.Get().(*mergeTask)
	t.v, t.from, t.id, t.flags = v, from, m.ID, m.Flags
	if t.awaitsVouch = m.Flags&(wire.Unflushed|wire.Repair) == wire.Unflushed; t.awaitsVouch {
		t.flags &^= wire.Unflushed // which is DigestOnly for an entry
	}
	t.key = replica.Key{Token: m.Token, DB: m.DB, Name: m.Key}
	t.object, t.origin, t.epoch, t.body, t.links = m.Object, m.Origin, m.Epoch, m.Body, m.Lineage
	t.kept, t.stale, t.repaired, t.finished, t.target = m.Lasting, false, false, nil, m.Target
	t.holder, t.isShipped = holderOf(v, from, m), outbox.IsUnawaited(m.ID)
	k := t.key
	if m.Flags&wire.Relay != 0 {
		t.target = 0
	}
	if t.target == 0 { // a fallback has only some keys of a leaf, and may ignore their records
		t.proofs = m.Proofs
	}
	if t.many = m.Kind == wire.ReplicateMany; t.many {
		c.mergeGroup(t)
	} else {
		c.node.Options.Replica.Do(t)
	}
	if len(m.Relay) > 0 {
		c.passOn(from, k, m)
	}
}

// Merge merges an object that another node has kept for this one, and then calls done, which must
// not block. Versions that this replica has held and removed are not stored again; see
// replica.DropOutdated. The key and the object are borrowed until done is called.
func (c *Coordinator) Merge(k replica.Key, object []byte, done func(error)) {
	if c.node.IsCrowded() {
		done(op.ErrOverloaded)
		return
	}
	t := c.merges.Get().(*mergeTask)
	t.v, t.key, t.object, t.flags = c.node.View(), k, object, wire.Repair
	t.origin, t.body, t.target = 0, nil, 0
	t.kept, t.stale, t.repaired, t.finished = true, false, false, done
	c.node.Options.Replica.Do(t)
}

// MergeLoaded merges an object with the record in s as a replica does. It returns the record to store, or nil.
func (c *Coordinator) MergeLoaded(s *replica.Scratch, k replica.Key, object []byte) ([]byte, error) {
	t := mergeTask{c: c, key: k, object: object}
	return t.merge(s)
}

// Key implements replica.Task.
func (t *mergeTask) Key() replica.Key { return t.key }

// Size implements replica.Sizer.
func (t *mergeTask) Size() int { return len(t.key.Name) + len(t.object) + len(t.body) }

// MayReplace implements replica.Replacer.
func (t *mergeTask) MayReplace() bool {
	return t.flags&wire.DigestOnly == 0 && !vclock.HasCollection(t.object)
}

// Proof implements replica.Prover.
func (t *mergeTask) Proof() (proof, object []byte) {
	proof, _ = replica.CutProof(t.proofs)
	return proof, t.object
}

// Keep implements replica.Task.
func (t *mergeTask) Keep() {
	if t.v != nil {
		t.wait(t.c, t.v.Ring.PartitionOf(t.key.Token))
	}
	t.keepMemory()
}

func (t *mergeTask) keepMemory() {
	if t.kept {
		return
	}
	t.kept = true
	parts := [4][]byte{t.object, t.body, t.links, t.proofs}
	t.mem, t.key.Name, _ = inflight.Keep(t.mem, t.key.Name, parts[:])
	t.object, t.body, t.links, t.proofs = parts[0], parts[1], parts[2], parts[3]
}

// Apply implements replica.Task. A fallback stores the object together with a hint for its replica,
// or not at all.
func (t *mergeTask) Apply(s *replica.Scratch) ([]byte, error) {
	v := t.c.node.View()
	if v != t.v && t.moved(v) {
		return nil, message.ErrMoved
	}
	s.InOrder = t.inOrder(v, v.Ring.PartitionOf(t.key.Token))
	if p := t.v.Ring.PartitionOf(t.key.Token); t.target != 0 && t.c.node.IgnoreForeign(t.v, p, s) {
		t.c.node.NoteLostRecord(t.key.Token)
	}
	if s.Reported = t.reported(); s.MayBlock {
		t.beginSigns()
	}
	write, err := t.merge(s)
	if err == nil && t.target != 0 && !s.Other.Empty() {
		var ok bool
		if s.Beside, ok = t.c.node.Options.Hints.Add(s.Beside, t.target, t.key, len(t.object)); !ok {
			return nil, op.ErrOverloaded
		}
	}
	return write, err
}

// beginSigns keeps the writer waiting while a long merge gets on.
func (t *mergeTask) beginSigns() {
	isAwaited := t.id != 0 && t.finished == nil && t.flags&wire.Repair == 0
	if n := t.c.node; isAwaited && t.signs == nil {
		t.signs = n.Progress.KeepWorking(progress.Sender{Node: t.from, ID: t.id}, n.Deadline(time.Now(), liveness.Allowance, 0))
	}
}

// moved reports whether the partition has changed while the object waited, so that the sender would
// misread an acknowledgement of this node. So would a read of this node that waits for its repair.
func (t *mergeTask) moved(v *quorum.View) bool {
	p := v.Ring.PartitionOf(t.key.Token)
	isCounted := t.finished == nil || t.flags&wire.Covering != 0
	return isCounted && v.Changed(p, t.v) && !v.TakesAnyEpoch(p, t.flags)
}

// isAtFallback reports whether the node only keeps the object for a replica. It lacks old values for that reason, whatever
// horizon it had as a replica. To drop them would also drop the knowledge of what the write has replaced.
func (t *mergeTask) isAtFallback() bool {
	return t.target != 0 && !t.v.Stores(t.v.Ring.PartitionOf(t.key.Token))
}

// merge returns the object to store, nil if there is nothing to store.
func (t *mergeTask) merge(s *replica.Scratch) ([]byte, error) {
	if err := s.Other.Decode(t.object); err != nil {
		return nil, err
	}
	trimmed := t.c.node.Options.Replica.Forget(t.key, &s.Other)
	if s.Object.Omitted != 0 && !s.Other.Replaces(&s.Object) {
		return nil, vclock.ErrOutline
	}
	if s.Object.Term|s.Other.Term != 0 {
		return t.mergeStrict(s, trimmed)
	}
	if err := t.checkMixed(); err != nil {
		return nil, err
	}
	if s.IsProved() {
		return t.object, nil
	}
	if !t.isAtFallback() && t.c.node.Options.Replica.DropOutdated(t.key, &s.Other, &s.Object) {
		trimmed = true
	}
	if s.Other.Empty() || s.Object.Empty() && t.c.node.Options.Replica.Gone(t.key, &s.Other) {
		return nil, nil
	}
	switch {
	case s.Object.Collection.Used || s.Other.Collection.Used:
		return t.mergeCollection(s)
	case s.Object.Empty(), s.Other.Covers(&s.Object):
		if bytes.Equal(s.Stored(), t.object) {
			return nil, nil
		}
		if !trimmed {
			return t.object, nil
		}
		s.Buf = s.Other.Append(s.Buf[:0])
		return s.Buf, nil
	case s.Object.Covers(&s.Other):
		// A repair may have brought the object before its writer did. Its writer has not seen the
		// other siblings all the same.
		if t.flags&wire.Covering != 0 && hasUnseenSibling(&s.Object, &s.Other) {
			t.stale = true
			t.enc = append(t.enc[:0], message.Record(s)...)
		}
		return nil, nil
	}
	vclock.Merge(&s.Merged, &s.Object, &s.Other)
	s.Buf = s.Merged.Append(s.Buf[:0])
	if t.flags&wire.Covering != 0 {
		t.stale = true
		t.enc = append(t.enc[:0], s.Buf...)
	}
	return s.Buf, nil
}

// hasUnseenSibling reports whether held, which covers sent, has siblings that the writer of the
// newest value of sent has not seen, and should have replaced. Later events of the same node do not
// count: the node made them on top of that value, and messages of several event loops can overtake
// each other. If only one sibling is left and it has replaced the value, its writer has seen the
// value. Of several siblings, only one writer must have. It cannot be known whether the others are
// older than what was acknowledged.
func hasUnseenSibling(held, sent *vclock.Object) bool {
	newest := sent.Newest()
	if newest == nil || !held.Has(newest.Dot) && len(held.Siblings) < 2 {
		return false
	}
	for i := range held.Siblings {
		dot := held.Siblings[i].Dot
		later := dot.Node == newest.Dot.Node && dot.Time > newest.Dot.Time
		if !later && !sent.Has(dot) && !sent.Context.Covers(dot) {
			return true
		}
	}
	return false
}

// Done implements replica.Task. It acknowledges the object. If this node has forwarded the write,
// it also completes the client's request.
func (t *mergeTask) Done(err error) {
	c := t.c
	if t.tried != nil {
		defer close(t.tried)
		t.tried = nil
	}
	t.signs.Stop()
	if t.signs = nil; message.IsDamage(err) && !t.repaired {
		t.repairRecord(err)
		return
	}
	if err == replica.ErrGap && t.awaitGap() {
		return
	}
	if err == replica.ErrPending && t.awaitLog() {
		return
	}
	// A refused part of a collection may be missing under a later one. Strict versions have no such holes.
	isStrictGap := err == replica.ErrGap && !t.isShipped
	leavesNoHole := err == nil || isStrictGap || errors.Is(err, term.ErrSuperseded)
	if leavesNoHole && len(t.links) > 0 {
		c.node.Links.Add(t.links, c.node.Options.Clock.Last())
	}
	t.end(c, t.key.Token, err)
	c.node.NoteRefusal(err)
	// The sender may not wait for the answer, so comparing replicas has to find what is missing.
	if t.finished == nil && err != nil && t.isMissedAfter(err) {
		c.node.Metrics.Missed.Add(1)
		c.node.Options.Missed(t.v.Ring.PartitionOf(t.key.Token))
	}
	if err == message.ErrMoved {
		t.v = c.node.View() // its epoch tells the sender of the newer ring
	} else if err != nil && t.target != 0 {
		c.node.Options.Hints.Undo(t.target)
	}
	if t.finished != nil {
		t.finished(err)
		c.putMerge(t)
		return
	}
	t.answer(err)
}

// isCounted reports whether the sender counts this node's answer to a stored object towards its quorum.
func (t *mergeTask) isCounted() bool { return !t.stale && !t.uncounted }

// needs returns the position that the disk must have before the stored object counts.
func (t *mergeTask) needs() flush.Position {
	f := t.c.node.Options.Flusher
	if t.many && t.flags&wire.Flush != 0 {
		return f.Now()
	}
	return f.Resolve(flush.All)
}

// answer answers the message of a task that has ended, and releases the task.
func (t *mergeTask) answer(err error) {
	c, needs := t.c, flush.None
	if err == nil {
		needs = t.needs()
	}
	if t.flags&wire.NoAck == 0 {
		m := &t.msg
		*m = wire.Message{Kind: wire.ReplicateAck, ID: t.id, Needs: needs}
		switch {
		case err != nil:
			err = message.StoreError(err)
			m.Status, m.Body, m.Object = message.StatusOf(err), []byte(err.Error()), c.node.PromiseFor(err, t.key.Token)
		case t.uncounted && t.flags&wire.Repair != 0:
			m.Flags = wire.Unvouched
		case t.uncounted:
			m.Status = wire.WrongEpoch // the leader asks again soon
		case t.stale:
			m.Status, m.Object = wire.Stale, t.enc
		case t.differs:
			m.Status = wire.Differs
		default:
			m.Flags = t.flags & wire.Later
		}
		_ = c.node.Send(t.from, t.v, m)
	}
	hasReservation := t.differs || !t.isCounted()
	if t.origin != 0 && err == nil && !hasReservation {
		t.giveReplies(needs)
	}
	c.putMerge(t)
}

// isMissedAfter reports whether an error leaves a replica without the object, and without a hint for it.
func (t *mergeTask) isMissedAfter(err error) bool {
	return errors.Is(err, replica.ErrBusy) || err == replica.ErrGap || t.target != 0
}

func (c *Coordinator) putMerge(t *mergeTask) {
	if cap(t.mem) > inflight.MaxKept || cap(t.enc) > inflight.MaxKept {
		return
	}
	t.v, t.object, t.body, t.key.Name, t.finished = nil, nil, nil, nil, nil
	t.msg, t.differs, t.links, t.proofs = wire.Message{}, false, nil, nil
	t.uncounted, t.isShipped, t.pulls = false, false, 0
	c.merges.Put(t)
}

// mergeCollection is merge where either side has a collection. Only siblings make a write stale: a
// replica that has missed earlier parts still acknowledges this one.
func (t *mergeTask) mergeCollection(s *replica.Scratch) ([]byte, error) {
	if err := t.checkStream(s); err != nil {
		return nil, err
	}
	held, sent := &s.Object, &s.Other
	leavesSiblings := t.flags&wire.Covering != 0 && !sent.CoversSiblings(held)
	t.stale = leavesSiblings && (!held.CoversSiblings(sent) || hasUnseenSibling(held, sent))
	write, err := t.c.node.Options.Replica.MergeCollection(s, t.key)
	storesPart := write != nil && t.holder != 0 && sent.Paged()
	if storesPart && s.Merged.Collection.Summary.Living != sent.Collection.Summary.Living {
		t.overtook()
	}
	if t.stale && err == nil {
		t.enc = s.Merged.Append(t.enc[:0])
	}
	return write, err
}

// reported reports whether every quorum read meets the object once its soft primary has reported the
// write. That does not hold for repairs, for unacknowledged objects and across data centres.
func (t *mergeTask) reported() bool {
	return t.flags&(wire.Repair|wire.NoAck) == 0 && t.v.Placements[t.v.Ring.PartitionOf(t.key.Token)].NumDCs <= 1
}

// passOn sends an object on to other replicas of this node's data centre, which acknowledge to home. It
// changes m.
func (c *Coordinator) passOn(home ring.NodeID, k replica.Key, m *wire.Message) {
	ids := m.Relay
	m.Target, m.Relay, m.Origin, m.Body = home, nil, 0, nil
	m.Now = int64(c.node.Options.Clock.Last())
	for ; len(ids) >= 8; ids = ids[8:] {
		id := ring.NodeID(binary.LittleEndian.Uint64(ids))
		if c.node.ReachOf(id) < quorum.Slow || c.node.Options.Transport.Send(id, m) != nil {
			c.node.HintObject(id, k, m.Object, m.Kind == wire.ReplicateMany)
			continue
		}
		c.node.Metrics.Relayed.Add(1)
	}
}
