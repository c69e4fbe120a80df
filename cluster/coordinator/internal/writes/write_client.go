package writes

import (
	"errors"
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
)

// clientWrite is the purpose of a write that a client has sent, to this node or to another one.
type clientWrite struct{}

func (clientWrite) isStrict(w *writeOp, found bool) bool { return found || w.isAskedStrict() }

// withoutLead delegates the write towards the front of the preference list. The write holds its key meanwhile, so
// two that crossed would wait for each other. The first replica only finds another leader if that has a newer ring.
func (clientWrite) withoutLead(w *writeOp) bool {
	if w.goesBack() {
		w.enter(w.end(message.ErrExpired))
		return true
	}
	pos, here := w.leader(), int(w.To.View.Local[w.To.Partition])
	if first := w.To.Place().First(w.To.Levels.W); pos < 0 || first < here && here < pos {
		return false
	}
	w.delegate(pos)
	return true
}

// goesBack reports whether a degraded node returns a write to its sender. It would delegate the writes of a key one by
// one, at its own pace. Their senders give them to the next replica all at once.
func (w *writeOp) goesBack() bool {
	isAwaited := w.isForwarded() && !w.isPassedOn && w.To.Levels.Limit > 0
	return isAwaited && w.hasSuccessor() && w.hasWaitedLong(time.Now())
}

// hasSuccessor reports whether this node is degraded, and another replica can lead in its place.
func (w *writeOp) hasSuccessor() bool {
	n, v := w.c.node, w.To.View
	return n.PeerIn(v, v.Self).IsOutlier() && n.LeadHolder(v, w.To.Partition, w.To.Levels.W) >= 0
}

func (clientWrite) finish(w *writeOp, err error) {
	w.replySent = w.outcome >= runStored
	w.answer(err)
}

// delegate has the node that leads the partition run the write. The write goes on to hold its key here,
// so that later writes stay behind it. So a node that has delegated a write of the key itself refuses this one: rings
// can change their order, and the two would wait for each other.
func (w *writeOp) delegate(pos int) {
	if w.c.node.HasLeft(w.Sending, time.Now()) {
		w.enter(w.end(message.ErrExpired))
		return
	}
	r := &op.Request{Op: w.Cmd.Op, DB: w.To.Key.DB, Proto: w.Cmd.Proto, Levels: w.To.Levels, Done: &delegated{w, 1 << uint(pos)}}
	way := w.routeBy(w.To.View)
	way.once = true
	w.noteDelegated(true)
	w.c.queues.delegated.Add(1)
	if !w.c.forward(r, w.To.Key.Name, w.Cmd.Args, way, pos) {
		r.Err = op.ErrChanging
		r.Done.Complete(r)
	}
}

// noteDelegated says whether the write that holds its key runs at another node.
func (w *writeOp) noteDelegated(is bool) {
	st := w.c.queues.stripe(w.To.Key.Token)
	st.mu.Lock()
	defer st.mu.Unlock()
	if w.holds {
		st.keys[w.To.Key.Token].isDelegated = is
	}
}

// isDelegated reports whether the write that holds a key runs at another node.
func (q *queues) isDelegated(t ring.Token) bool {
	st := q.stripe(t)
	st.mu.Lock()
	defer st.mu.Unlock()
	return st.keys[t] != nil && st.keys[t].isDelegated
}

// delegated takes the outcome of a write that another node has run.
type delegated struct {
	w    *writeOp
	node uint64 // its position, as a set
}

// Complete implements Completer: it is the step of the state leading when the other node has answered.
// Where that node has done nothing, this one gets the lead. If that node has another ring or is about
// to stop, the write first waits for a ring that may bring it elsewhere. It waits as long for an elected leader
// to hand over, and after that node has taken it for given up.
func (d *delegated) Complete(r *op.Request) {
	w := d.w
	w.noteDelegated(false)
	w.c.queues.delegated.Add(-1)
	isRefused := message.IsDiskRefusal(r.Err) || errors.Is(r.Err, op.ErrNoQuorum)
	switch {
	case isRefused && !w.c.node.HasElections():
		w.refused |= d.node
		w.enter(writeLeading)
		return
	case errors.Is(r.Err, op.ErrChanging), isRefused && w.c.node.DiskRefusal() == nil:
		w.refused |= d.node
		fallthrough
	case r.Err == message.ErrExpired:
		left := w.To.Deadline.RefusesIn(time.Now())
		if id, ok := w.park(); ok {
			w.c.node.Timers.Set(id, inflight.WakeDeadline, left)
			w.c.node.Timers.Set(id, inflight.WakeRing, inflight.RingWait)
			return
		}
	default:
		w.call.Out = append(w.call.Out[:0], r.Out...)
	}
	w.enter(w.end(r.Err))
}
