package reads

import (
	"errors"
	"math/bits"
	"time"

	"kvstore/cluster/coordinator/internal/judge"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/op"
	"kvstore/cluster/owner/term"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/cluster/vclock"
	"kvstore/storage/budget"
	"kvstore/storage/pieces"
)

// ask asks as many more replicas as the level misses. The caller holds mu.
func (o *readOp) ask() readState {
	if !o.register() {
		return o.end(op.ErrOverloaded)
	}
	if o.takesDigests {
		o.askNearFirst()
	}
	for {
		more, from := o.missing()
		if more == 0 && (o.awaited() != 0 || !o.tally.Met()) {
			return readCollecting
		}
		if more == 0 { // only fallbacks have answered, and a replica is left that has not
			if o.c.node.ReachChanges() != o.count && !o.outdated {
				return o.restart() // it may just have come back
			}
			break
		}
		pos := o.pick(from)
		switch {
		case pos >= 0 && o.v.NodeAt(o.partition, pos, &o.assigned).ID == o.v.Self:
			o.asked |= 1 << uint(pos)
			o.local = pos
			return o.readLocal(pos)
		case pos >= 0:
			o.send(pos)
			continue
		case o.tally.Met() && o.doubtful != 0: // the better copies have just gone
			o.tally.Bad |= from
			return o.proceed()
		// A replica that refused for its ring is up, and holds what no fallback does: the read waits
		// for it.
		case !o.outdated && o.replaceBad():
			continue
		}
		break
	}
	if o.outdated {
		return o.awaitRing()
	}
	return o.awaitReach(o.refusal())
}

// refusal is why too few replicas answer. The caller holds mu.
func (o *readOp) refusal() error {
	if o.failure != nil {
		return o.failure
	}
	return op.ErrNoQuorum
}

// send asks one replica. The caller holds mu.
func (o *readOp) send(pos int) {
	bit := uint64(1) << uint(pos)
	o.asked |= bit
	m := &o.msg
	*m = wire.Message{
		Kind: wire.Read, ID: o.id, Timeout: o.deadline.Patience(o.clock()),
		Token: o.key.Token, DB: o.key.DB, Key: o.key.Name,
	}
	if here := o.local; here >= 0 && o.tally.OK>>uint(here)&1 != 0 && len(o.answered[here].object) > 0 {
		m.Digest = vclock.DigestOf(o.answered[here].object)
	}
	if o.takesOutrun {
		m.Flags |= wire.Outrun
	}
	if o.collects != 0 {
		m.Kind, m.Origin = wire.Collect, uint64(o.collects)
	}
	if o.assigned.Fallback[pos] != 0 {
		m.Flags |= wire.Fallback
		o.c.node.Metrics.FallbackReads.Add(1)
	}
	if o.takesDigests {
		o.narrow(m)
	}
	if err := o.c.node.Send(o.v.NodeAt(o.partition, pos, &o.assigned).ID, o.v, m); err != nil {
		o.tally.Bad |= bit
		if o.c.node.SendError(err) != op.ErrOverloaded {
			o.unknown |= bit // its connection has just gone
		} else {
			o.fail(pos, op.ErrOverloaded)
		}
	}
}

// Receive implements inflight.Waiter.
func (o *readOp) Receive(id uint64, from ring.NodeID, m *wire.Message) {
	c, took := o.c, time.Duration(-1)
	o.step(id, func() readState {
		began := o.began
		next, answers := o.received(from, m)
		if answers {
			took = o.clock().Sub(began)
		}
		return next
	})
	if took >= 0 {
		c.node.Options.Answered(from, took)
	}
}

// received notes a message of a node, and reports whether it answers what the node was asked. The caller
// holds mu.
func (o *readOp) received(from ring.NodeID, m *wire.Message) (next readState, answers bool) {
	pos := o.v.PositionOf(o.partition, from, &o.assigned)
	if pos < 0 || (m.Kind == wire.ReplicateAck) != (o.state == readRepairing) {
		return o.state, false
	}
	if o.state == readRepairing {
		return o.repaired(pos, m), false
	}
	bit := uint64(1) << uint(pos)
	serves := o.v.NodeAt(o.partition, pos, &o.assigned).ID == from
	switch {
	case !serves && isBare(m): // it cannot be merged with the answer of its fallback
		return o.askForRecords(), false
	case !serves && o.late&bit != 0:
		return o.catchUp(pos, m), true
	case o.tally.OK&bit != 0 || !serves && message.ErrorOf(m) != nil:
		return o.state, false // another node has answered in its place, or may still
	case !serves:
		o.assigned.Fallback[pos] = 0 // the replica itself answers, late
	}
	return o.answer(pos, m), true
}

// answer takes a replica's answer. The caller holds mu.
func (o *readOp) answer(pos int, m *wire.Message) readState {
	doubts := doubtsOf(m.Flags)
	if judge.Judge(doubts, o.promise()) == judge.Abstains {
		o.wrongRing(pos) // it is about to vote
		return o.ask()
	}
	o.note(doubts)
	a := &o.answered[pos]
	switch m.Status {
	case wire.Superseded:
		return o.end(term.ErrSuperseded)
	case wire.Same:
		a.object = pieces.Append(a.object[:0], o.answered[o.local].object)
	case wire.Absent:
		a.object = a.object[:0]
	case wire.OK:
		if err := roomForAnswer(len(m.Object)); err != nil {
			o.fail(pos, err)
			return o.proceed()
		}
		a.object = pieces.Append(a.object[:0], m.Object)
		o.c.node.Waiters.Grow(o.id, len(m.Object))
		o.noteDigest(pos, m)
	case wire.WrongEpoch:
		o.wrongRing(pos)
		return o.ask()
	default:
		o.fail(pos, message.ErrorOf(m))
		return o.proceed()
	}
	if doubts.Has(judge.NoVote) && o.assigned.Fallback[pos] == 0 {
		o.doubtful |= 1 << uint(pos)
	}
	o.tally.OK |= 1 << uint(pos)
	return o.proceed()
}

// fail notes that a replica will not answer. The caller holds mu.
func (o *readOp) fail(pos int, err error) {
	o.tally.Bad |= 1 << uint(pos)
	if errors.Is(err, budget.ErrShort) || errors.Is(err, budget.ErrTooLarge) {
		o.short |= 1 << uint(pos)
	}
	if o.short>>uint(pos)&1 != 0 || errors.Is(err, op.ErrOverloaded) {
		o.deferred |= 1 << uint(pos)
	}
	if o.failure == nil {
		o.failure = err
	}
}

// Lost implements inflight.Waiter.
func (o *readOp) Lost(id uint64, node ring.NodeID) {
	o.step(id, func() readState {
		pos := o.v.PositionOf(o.partition, node, &o.assigned)
		if pos < 0 {
			return o.state
		}
		bit := uint64(1) << uint(pos)
		switch {
		case o.state != readRepairing && o.late&bit != 0 && o.v.IDAt(o.partition, pos) == node:
			return o.catchUp(pos, nil)
		case o.v.NodeAt(o.partition, pos, &o.assigned).ID != node:
			return o.state
		case o.state == readRepairing:
			o.level.Bad |= bit &^ o.level.OK
			o.unrelayRepair()
			return o.checkRepair()
		case o.asked&bit != 0 && o.tally.OK&bit == 0:
			o.tally.Bad |= bit
			return o.proceed()
		}
		return o.state
	})
}

// met reports whether enough nodes have answered. A fallback knows only what was written since its replica
// went down, so it does not count in place of a replica that may still answer. The caller holds mu.
func (o *readOp) met() bool {
	if !o.tally.Met() || o.awaitsBetterCopy() {
		return false
	}
	fallbacks := o.assigned.ByFallbacks()
	if fallbacks == 0 {
		return true
	}
	usable, _, unknown := o.v.Survey(o.partition)
	for _, g := range o.tally.Groups[:o.tally.NumGroups] {
		switch replicas := bits.OnesCount64(g.Members & o.tally.OK &^ fallbacks); {
		case replicas >= g.Need:
		case g.Members&o.awaited() != 0 && !o.overdue:
			return false
		case replicas == 0 && g.Members&(usable|unknown) != 0:
			return false
		}
	}
	return true
}

// awaited returns the positions of the replicas that were asked, and may still answer. The caller holds mu.
func (o *readOp) awaited() uint64 {
	return o.late | o.asked&^o.tally.OK&^o.tally.Bad&^o.assigned.ByFallbacks()
}

// proceed concludes the read if enough nodes have answered, and asks more otherwise. The caller holds mu.
func (o *readOp) proceed() readState {
	if o.met() {
		return o.conclude()
	}
	return o.ask()
}

// catchUp takes what comes at last from a replica in whose place a fallback was asked because it was
// late: its answer, merged with that of the fallback if there is one, or nil if none will come. The
// caller holds mu.
func (o *readOp) catchUp(pos int, m *wire.Message) readState {
	bit := uint64(1) << uint(pos)
	o.late &^= bit
	if m != nil && message.ErrorOf(m) == nil {
		o.assigned.Fallback[pos] = 0
		if o.tally.OK&bit == 0 {
			return o.answer(pos, m)
		}
		o.join(pos, m)
	}
	return o.proceed()
}

// join merges a replica's answer into that of its fallback. The caller holds mu.
func (o *readOp) join(pos int, m *wire.Message) {
	held := o.answered[pos].object
	if m.Status == wire.Same {
		m.Object = o.answered[o.local].object
	}
	var of, with, both vclock.Object
	switch {
	case len(m.Object) == 0 || m.Status == wire.Absent:
	case len(held) == 0 || vclock.IsPaged(m.Object) || of.Decode(held) != nil:
		o.answered[pos].object = pieces.Append(held[:0], m.Object)
	case with.Decode(m.Object) == nil:
		vclock.Merge(&both, &of, &with)
		o.answered[pos].object = both.Append(nil) // both shares the memory of held
	}
}

// conclude merges the answers, and brings the replicas that are behind up to date. The caller holds mu.
func (o *readOp) conclude() readState {
	if !o.fillBare() {
		return o.askForRecords()
	}
	if o.outlined > 0 {
		return o.concludeOutline()
	}
	if o.takesOutrun {
		if next, isDecided := o.screenOutrun(); isDecided {
			return next
		}
	}
	if o.c.node.MixesKeys(o.v) {
		if next, isStrict := o.concludeMixed(); isStrict {
			return next
		}
	}
	if o.comparesHeads() {
		return o.compareHeads()
	}
	behind, err := o.merge()
	if err != nil {
		return o.end(err)
	}
	if o.linearizable && o.merged.Term != 0 {
		return o.concludeStrict(behind)
	}
	if _, writes := o.next.(WriteReader); !writes {
		behind &^= o.assigned.ByFallbacks() // whose replicas may have it
	}
	if behind != 0 && !o.c.isLogged(o.v, o.key.DB) {
		return o.repairAll(behind)
	}
	return o.reply()
}

// reply ends the read with the merged object. The caller holds mu.
func (o *readOp) reply() readState {
	o.run(&o.merged, nil)
	return o.end(nil)
}

// arrives reports whether an answer to the read is arriving. The caller holds mu.
func (o *readOp) arrives() bool {
	if o.c.node.Options.Arriving == nil {
		return false
	}
	for set := o.asked &^ o.tally.OK &^ o.tally.Bad; set != 0; set &= set - 1 {
		if pos := bits.TrailingZeros64(set); pos != o.local && o.c.node.IsArriving(o.v.NodeAt(o.partition, pos, &o.assigned).ID) {
			return true
		}
	}
	return false
}

// roomForAnswer returns an error if a read should not keep an answer of a size. The replica that sent the
// answer has reserved only its own memory.
func roomForAnswer(size int) error {
	if size < budget.Small {
		return nil
	}
	return budget.TryReserve(min(size, budget.Large-1))
}
