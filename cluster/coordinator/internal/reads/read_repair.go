package reads

import (
	"math/bits"
	"slices"

	"kvstore/cluster/coordinator/deadline"
	"kvstore/cluster/coordinator/internal/judge"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/op"
	"kvstore/cluster/rpc/wire"
	"kvstore/cluster/vclock"
)

// merge merges the answers, and returns the positions that are behind the result. The caller holds mu.
func (o *readOp) merge() (behind uint64, err error) {
	o.merged.Reset()
	lead := -1
	same := true
	for set := o.tally.OK | o.spent; set != 0; set &= set - 1 {
		i := bits.TrailingZeros64(set)
		if lead < 0 {
			lead = i
		} else if string(o.answered[i].object) != string(o.answered[lead].object) {
			same = false
		}
	}
	if same && (len(o.saw) == 0 || string(o.saw) == string(o.answered[lead].object)) {
		if len(o.answered[lead].object) == 0 {
			return 0, nil
		}
		return 0, o.merged.Decode(o.answered[lead].object)
	}
	var one, sum vclock.Object
	object := o.saw
	for set := o.tally.OK | o.spent; ; set &= set - 1 {
		if len(object) > 0 {
			if err := one.Decode(object); err != nil {
				return 0, err
			}
			vclock.Merge(&sum, &o.merged, &one)
			o.merged, sum = sum, o.merged
		}
		if set == 0 {
			break
		}
		object = o.answered[bits.TrailingZeros64(set)].object
	}
	o.c.node.Options.Replica.Forget(o.key, &o.merged)
	if o.merged.Empty() {
		return 0, nil
	}
	o.enc = o.merged.Append(o.enc[:0])
	for set := o.tally.OK; set != 0; set &= set - 1 {
		i := bits.TrailingZeros64(set)
		if string(o.answered[i].object) != string(o.enc) {
			behind |= 1 << uint(i)
		}
	}
	return behind, nil
}

// repairAll sends the merged object to the replicas that are behind it. The client is answered after their
// acknowledgements when R+W>N, and at once otherwise. A replica that has got something since it answered,
// of which the merged object knows nothing, answers Stale; see mergeAgain. The caller holds mu.
func (o *readOp) repairAll(behind uint64) readState {
	o.c.node.Metrics.Repairs.Add(uint64(bits.OnesCount64(behind)))
	o.level = o.fresh
	o.level.OK = o.tally.OK &^ behind
	o.level.Bad = 0
	o.deadline.AllowWork(o.clock(), deadline.TransferTime(len(o.enc)))
	m := o.repairMessage()
	o.relayed = 0
	o.sendRepair(m, behind&^o.relayRepair(m, behind))
	if !o.blocking {
		return o.reply()
	}
	return o.checkRepair()
}

// repairFlags returns the flags of a repair, and whether the first replica holds the object. The caller holds mu.
func (o *readOp) repairFlags() (flags wire.Flags, known bool) {
	if flags = wire.Repair; o.blocking {
		flags |= wire.Covering
	}
	return flags, o.level.OK&1 != 0 && o.assigned.Fallback[0] == 0
}

// repairMessage returns the message with the merged object. The caller holds mu.
func (o *readOp) repairMessage() wire.Message {
	flags, known := o.repairFlags()
	if !o.blocking {
		flags |= wire.NoAck
	}
	if known && o.c.node.Options.Syncs {
		flags |= wire.Known
	}
	return wire.Message{
		Kind: wire.Replicate, Flags: flags, ID: o.id, Timeout: o.left(),
		Token: o.key.Token, DB: o.key.DB, Key: o.key.Name, Object: o.enc,
	}
}

// sendRepair brings the merged object to some positions. The caller holds mu.
func (o *readOp) sendRepair(m wire.Message, positions uint64) {
	for set := positions; set != 0; set &= set - 1 {
		pos := bits.TrailingZeros64(set)
		if pos == o.local {
			flags, known := o.repairFlags()
			o.repairHere(pos, flags, known)
			continue
		}
		if m.Flags &^= wire.Fallback; o.assigned.Fallback[pos] != 0 {
			m.Flags |= wire.Fallback
			m.Target = o.v.IDAt(o.partition, pos)
		}
		if o.c.node.Send(o.v.NodeAt(o.partition, pos, &o.assigned).ID, o.v, &m) != nil {
			o.level.Bad |= 1 << uint(pos)
		}
	}
}

// repairHere has the local copy brought up to date once the step is over. The caller holds mu.
func (o *readOp) repairHere(pos int, flags wire.Flags, known bool) {
	t, id := o.c.merges.Get().(*mergeTask), o.id
	t.v, t.key, t.object, t.flags, t.kept, t.stale, t.repaired = o.v, o.key, o.enc, flags, false, false, false
	t.origin, t.body, t.target = 0, nil, 0
	if o.assigned.Fallback[pos] != 0 {
		t.target = o.v.IDAt(o.partition, pos)
	}
	if known {
		t.holder = o.v.IDAt(o.partition, 0)
	}
	t.Keep()
	t.finished = func(err error) {
		o.step(id, func() readState { return o.repairedHere(pos, err, t) })
	}
	o.then.merge = t
}

// repairedHere notes that the local copy is up to date. The caller holds mu.
func (o *readOp) repairedHere(pos int, err error, t *mergeTask) readState {
	o.note(judge.Unvouched.If(t.uncounted))
	switch {
	case o.state != readRepairing:
		return o.state
	case err != nil:
		o.level.Bad |= 1 << uint(pos)
		o.outdated = o.outdated || err == message.ErrMoved
	case t.stale && o.unseen(t.enc):
		return o.mergeAgain(pos, t.enc)
	default:
		o.level.OK |= 1 << uint(pos)
	}
	return o.checkRepair()
}

// repaired notes a replica's answer to the merged object. The caller holds mu.
func (o *readOp) repaired(pos int, m *wire.Message) readState {
	o.note(judge.Unvouched.If(m.Flags&wire.Unvouched != 0))
	switch {
	case message.ErrorOf(m) != nil:
		o.level.Bad |= 1 << uint(pos)
		o.outdated = o.outdated || m.Status == wire.WrongEpoch
		o.unrelayRepair()
	case m.Status == wire.Stale && o.unseen(m.Object):
		return o.mergeAgain(pos, m.Object)
	default:
		o.level.OK |= 1 << uint(pos)
	}
	return o.checkRepair()
}

// unseen reports whether a replica holds a sibling of which the merged object knows nothing. The caller
// holds mu.
func (o *readOp) unseen(held []byte) bool {
	var h vclock.Object
	return h.Decode(held) == nil && slices.ContainsFunc(h.Siblings, func(s vclock.Sibling) bool {
		return !o.merged.Has(s.Dot) && !o.merged.Context.Covers(s.Dot)
	})
}

// mergeAgain merges the answers again, together with what a replica holds now. A write may have been
// acknowledged since that replica answered, and a write that was never in force beside it may have begun
// after that, at a replica that answered later. What was merged shows the second write, and later reads
// the first. The acknowledgements of what was sent before have another id, and count no more. The caller
// holds mu.
func (o *readOp) mergeAgain(pos int, held []byte) readState {
	o.note(judge.Unvouched) // the replica has not said whether it vouches for a strict object
	o.noteRepaired()
	a := &o.answered[pos]
	a.object = append(a.object[:0], held...)
	o.release()
	if !o.register() {
		return o.end(op.ErrOverloaded)
	}
	return o.conclude()
}

// noteRepaired notes that the replicas which have acknowledged the merged object hold it. The caller holds
// mu.
func (o *readOp) noteRepaired() {
	for set := o.level.OK & o.tally.OK; set != 0; set &= set - 1 {
		a := &o.answered[bits.TrailingZeros64(set)]
		a.object = append(a.object[:0], o.enc...)
	}
}

// checkRepair answers once as many replicas as the level needs are up to date. The caller holds mu.
func (o *readOp) checkRepair() readState {
	if o.level.Met() {
		return o.reply()
	}
	// Replicas that were not part of the read cannot help here.
	left := o.level
	left.Bad |= ^o.tally.OK
	if !left.Hopeless() {
		return readRepairing
	}
	return o.askInstead()
}

// askInstead goes on with other replicas for those that could not be brought up to date, for example
// because their disk is full. Their answers still count among what is merged. Replicas that were asked
// and have not answered are asked again: an answer that came during the repair was not taken, and one
// that is to come may compare with what this node held before it. The caller holds mu.
func (o *readOp) askInstead() readState {
	o.noteRepaired()
	o.spent |= o.tally.OK & o.level.Bad
	o.tally.OK &^= o.level.Bad
	o.tally.Bad |= o.level.Bad
	if o.failure == nil {
		o.failure = op.ErrTimeout
	}
	o.asked = o.tally.OK | o.tally.Bad
	o.release()
	return o.ask()
}
