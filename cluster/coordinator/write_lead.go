package coordinator

import (
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/owner"
	"kvstore/cluster/ring"
)

// awaitLead enters the state leading: it gets the lead, or has the node that leads run the write.
func (w *writeOp) awaitLead() {
	w.Keep()
	c, partition, left := w.c, w.To.Partition, time.Until(w.To.Deadline)
	if c.node.View().Leaving {
		w.enter(w.end(w.turnedAway()))
		return
	}
	if w.purpose.withoutLead(w) {
		return
	}
	id, ok := w.park()
	if !ok {
		w.enter(w.end(op.ErrChanging))
		return
	}
	c.node.Metrics.LeadWaits.Add(1)
	c.node.Timers.Set(id, timerRing, fallbackAfter) // a replica may be in trouble by then
	c.node.Timers.Set(id, timerDeadline, left)
	if !c.node.Options.Replica.IsFrozen() {
		c.node.Step(owner.Event{Kind: owner.Wanted, Partition: partition, Waiter: id})
	}
}

// park lets the write wait for the lead, a term or a change of reach. It holds its key; see queues.
func (w *writeOp) park() (id uint64, ok bool) { return w.c.node.Waiters.ParkBegun(w, w.Size()) }

// Resume implements inflight.Resumer: the lead, a term or a ring has come, or time is over.
func (w *writeOp) Resume(why timer) {
	switch {
	case why == timerDeadline && w.state != writeLeading:
		w.enter(w.end(op.ErrNoQuorum))
	case why == timerDeadline:
		w.enter(w.end(op.ErrChanging)) // nothing was done
	case w.c.node.View().Changed(w.To.Partition, w.To.View):
		w.enter(w.moved())
	default:
		w.Cmd.Began = time.Now()
		w.enter(writeApplying)
	}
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
	_, prompt := w.To.View.Reachable(w.To.Partition)
	if pos = first(0, prompt); pos >= int(w.To.View.Local[w.To.Partition]) || !w.c.node.CanRun(w.To.View, w.To.Partition, pos, w.To.Levels.W) {
		return -1
	}
	return pos
}

// LeadHolder returns the position of another replica that has the lead and can run writes at a level, or -1.
func (n *nodeState) LeadHolder(v *view, p ring.Partition, l op.Level) (pos int) {
	pos = v.ReplicaPosition(p, n.Owner.Holder(p))
	if pos < 0 || pos >= v.Placements[p].N || !n.CanRun(v, p, pos, l) {
		return -1
	}
	return pos
}

// CanRun reports whether another replica would run a write at a level soon, although it is not the soft primary.
func (n *nodeState) CanRun(v *view, p ring.Partition, pos int, l op.Level) bool {
	if l.IsLocal() && v.Placements[p].NumDCs > 1 {
		return false
	}
	at := v.PeerAt(p, pos)
	return at.Reach() >= Slow && !at.IsLeaving() && n.Options.Silent(at.ID) < silentAfter
}
