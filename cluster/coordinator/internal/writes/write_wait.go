package writes

import (
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/liveness"
	"kvstore/cluster/op"
	"kvstore/cluster/owner"
)

// awaitLead enters the state leading: it gets the lead, or has the node that leads run the write.
func (w *writeOp) awaitLead() {
	w.Keep()
	if w.HasLocalClient() { // the sender of any other write does that
		w.c.node.AllowHandover(&w.To.Deadline, w.To.Levels.Timeout)
	}
	c, lead, left := w.c, w.To.Lead(), w.To.Deadline.Left(time.Now())
	if c.node.View().Leaving {
		w.enter(w.end(w.turnedAway()))
		return
	}
	if c.node.HasElections() && !c.node.Options.Replica.IsFrozen() {
		w.awaitLeader()
		return
	}
	if w.purpose.withoutLead(w) {
		return
	}
	if err := c.node.LeadRefusal(); err != nil { // the next replica runs the write
		w.enter(w.end(err))
		return
	}
	id, ok := w.park()
	if !ok {
		w.enter(w.end(op.ErrChanging))
		return
	}
	c.node.Metrics.LeadWaits.Add(1)
	c.node.Timers.Set(id, inflight.WakeRing, liveness.PingEvery) // a replica may be in trouble by then
	c.node.Timers.Set(id, inflight.WakeDeadline, left)
	if !c.node.Options.Replica.IsFrozen() {
		c.node.Step(owner.Event{Kind: owner.Wanted, Partition: lead, Waiter: id})
	}
}

// park lets the write wait for the lead, a term or a change of reach. It holds its key; see queues.
func (w *writeOp) park() (id uint64, ok bool) { return w.c.node.Waiters.ParkBegun(w, w.Size()) }

// Resume implements inflight.Resumer: the lead, a term or a ring has come, or time is over.
func (w *writeOp) Resume(why inflight.Reason) {
	isOver := why == inflight.WakeDeadline && (w.state == writeAwaitingReach || !w.regainsTime())
	switch {
	case isOver && w.state != writeLeading:
		w.enter(w.end(op.ErrNoQuorum))
	case isOver && w.c.node.Options.Clock.Late() > 0: // no lead moves without a timestamp
		w.enter(w.end(op.ErrSlow))
	case isOver:
		w.enter(w.end(op.ErrChanging)) // nothing was done
	case w.c.node.View().Changed(w.To.Partition, w.To.View):
		w.enter(w.moved())
	default:
		w.Cmd.Began = time.Now()
		w.enter(writeApplying)
	}
}

// regainsTime reports whether a write whose time is over gets more, because it has waited behind slow work.
func (w *writeOp) regainsTime() bool {
	before := w.To.Deadline.At()
	w.AllowProgress(time.Now())
	return w.To.Deadline.At().After(before)
}

// leader returns the position of the node that is to run the write because it has the lead, -1 if this
// node had better get the lead. A write is not sent back to the node that it came from: both hold its key,
// and would wait for each other.
func (w *writeOp) leader() (pos int) {
	if pos = w.c.node.LeadHolder(w.To.View, w.To.Partition, w.To.Levels.W); pos < 0 {
		pos = w.passedPrimary()
	}
	switch {
	case pos < 0, w.refused>>uint(pos)&1 != 0:
	case w.isForwarded() && w.To.View.IDAt(w.To.Partition, pos) == w.To.Origin:
	default:
		return pos
	}
	return -1
}

// passedPrimary returns the position of the soft primary if the client's node has passed over it, else -1. That
// node may have just started, and have no connection to it yet. The lead then stays where it is.
func (w *writeOp) passedPrimary() (pos int) {
	_, prompt, _ := w.To.View.SurveyAt(w.To.Partition, w.To.Levels.W)
	pos = w.c.node.FirstToAsk(w.To.View, w.To.Partition, prompt, prompt)
	if pos < 0 || pos >= int(w.To.View.Local[w.To.Partition]) || !w.c.node.CanRun(w.To.View, w.To.Partition, pos, w.To.Levels.W) {
		return -1
	}
	return pos
}

// awaitReach enters the state awaiting-reach. The write holds its key, so that later writes of its client
// stay behind it.
func (w *writeOp) awaitReach() {
	w.Keep()
	c, count, left := w.c, w.c.node.ReachChanges(), w.To.Deadline.RefusesIn(time.Now())
	err := w.rep.Choose()
	if w.undecided = err == message.ErrUndecided; err == nil {
		w.enter(writeApplying)
		return
	}
	if w.undecided {
		if id, ok := w.park(); ok {
			c.node.Metrics.Held.Add(1)
			c.node.Timers.Set(id, inflight.WakeDeadline, left)
			c.node.AwaitReach(id, count)
			return
		}
	}
	w.enter(w.end(op.ErrNoQuorum))
}

// repairRecord enters the state repairing: the other replicas are asked for the record that this write
// has found damaged. A write that replaces whatever is there, at the only replica, just runs.
func (w *writeOp) repairRecord() {
	w.c.node.Metrics.CorruptReads.Add(1)
	w.record = recordReplaced
	w.Keep()
	if w.To.View.Placements[w.To.Partition].N == 1 && !w.Cmd.Op.DependsOnValue(w.Cmd.Args) {
		w.enter(writeApplying)
		return
	}
	w.c.reads.RepairRecord(w.To.View, w.To.Key, w.To.Deadline.Left(time.Now()), func(err error) { w.enter(w.recordRepaired(err)) })
}

// recordRepaired is the step of the state repairing.
func (w *writeOp) recordRepaired(err error) writeState {
	switch {
	case err == nil:
		return writeApplying
	case w.wrote:
		err = op.ErrTimeout // the run before was stored and sent
	}
	return w.end(err)
}
