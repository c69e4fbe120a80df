package coordinator

import (
	"errors"
	"sync"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/owner"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// leadWait is a write that waits for the lead, a term or a change of reach. It holds its key; see queues.
type leadWait struct {
	c  *Coordinator
	mu sync.Mutex
	id uint64   // guarded by mu; 0 once a goroutine goes on with the write
	w  *writeOp // of the goroutine that has set id to 0
}

// awaitLead enters the state leading: it gets the lead, or has the node that leads run the write.
func (w *writeOp) awaitLead() {
	w.Keep()
	c, part, left := w.c, w.part, time.Until(w.deadline)
	if c.view.Load().leaving {
		w.enter(w.turnedAway())
		return
	}
	if w.role == forBranch && w.givesWay() {
		w.enter(w.end(errRefused))
		return
	}
	if pos := w.leader(); pos >= 0 {
		w.delegate(pos)
		return
	}
	id, ok := w.park()
	if !ok {
		w.enter(w.end(op.ErrChanging))
		return
	}
	c.Metrics.LeadWaits.Add(1)
	c.timers.set(id, timerRing, fallbackAfter) // a replica may be in trouble by then
	c.timers.set(id, timerDeadline, left)
	if !c.o.Replica.IsFrozen() {
		c.Step(owner.Event{Kind: owner.Wanted, Partition: part, Waiter: id})
	}
}

// givesWay reports whether the transaction of a probe has to run again, because the lead is refused. That ends
// its grants, for which the transaction that keeps this lead may be waiting. A first replica waits twice, so
// that only one of the two gives way.
func (w *writeOp) givesWay() bool {
	w.leadWaits++
	hasWaited := w.leadWaits > 2 || w.leadWaits > 1 && w.v.local[w.part] > 0
	return hasWaited && w.c.own.IsRefused(w.part)
}

// park lets the write be found while it waits. The goroutine that takes its id goes on with it.
func (w *writeOp) park() (id uint64, ok bool) {
	a := &leadWait{c: w.c, w: w}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.id, ok = w.c.pending.addBegun(a, w.Size())
	return a.id, ok
}

// wake implements waiter: it is the step of the state leading when the lead or a ring has come, or time
// is over.
func (a *leadWait) wake(id uint64, why timer) {
	if !a.take(id) {
		return
	}
	w := a.w
	switch {
	case why == timerDeadline && w.state != writeLeading:
		w.enter(w.end(op.ErrNoQuorum))
	case why == timerDeadline:
		w.enter(w.end(op.ErrChanging)) // nothing was done
	case a.c.view.Load().changed(w.part, w.v):
		w.enter(w.moved())
	default:
		w.began = time.Now()
		w.enter(writeApplying)
	}
}

// take makes the caller the one that goes on with the write; false if another goroutine does.
func (a *leadWait) take(id uint64) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.id != id {
		return false
	}
	a.c.pending.remove(id)
	a.id = 0
	return true
}

// receive implements waiter.
func (a *leadWait) receive(uint64, ring.NodeID, *wire.Message) {}

// lost implements waiter.
func (a *leadWait) lost(uint64, ring.NodeID) {}

// leader returns the position of the node that is to run the write because it has the lead, -1 if this
// node had better get the lead. A write is not sent back to the node that it came from: both hold its key,
// and would wait for each other. A probe needs the lead where its branch is.
func (w *writeOp) leader() (pos int) {
	if pos = w.c.holderOf(w.v, w.part, w.levels.W); pos < 0 {
		pos = w.passedPrimary()
	}
	switch {
	case pos < 0, w.refused>>uint(pos)&1 != 0, w.role == forBranch:
	case w.isForwarded() && w.v.idAt(w.part, pos) == w.origin:
	default:
		return pos
	}
	return -1
}

// passedPrimary returns the position of the soft primary if the client's node has passed over it, else -1. That
// node may have just started, and have no connection to it yet. The lead then stays where it is.
func (w *writeOp) passedPrimary() (pos int) {
	_, prompt := w.v.reachable(w.part)
	if pos = first(0, prompt); pos >= int(w.v.local[w.part]) || !w.c.canRun(w.v, w.part, pos, w.levels.W) {
		return -1
	}
	return pos
}

// holderOf returns the position of another replica that has the lead and can run writes at a level, or -1.
func (c *Coordinator) holderOf(v *view, p ring.Partition, l op.Level) (pos int) {
	pos = v.replicaPosition(p, c.own.Holder(p))
	if pos < 0 || pos >= v.placements[p].n || !c.canRun(v, p, pos, l) {
		return -1
	}
	return pos
}

// canRun reports whether another replica would run a write at a level soon, although it is not the soft primary.
func (c *Coordinator) canRun(v *view, p ring.Partition, pos int, l op.Level) bool {
	if l.IsLocal() && v.placements[p].ndcs > 1 {
		return false
	}
	at := v.peerAt(p, pos)
	return at.reachNow() >= Slow && !at.leaving.Load() && c.o.Silent(at.id) < silentAfter
}

// delegate has the node that leads the partition run the write. The write goes on to hold its key here,
// so that later writes stay behind it.
func (w *writeOp) delegate(pos int) {
	if w.role == forQuery {
		w.enter(w.end(op.ErrChanging)) // the client's node asks the next replica
		return
	}
	if w.c.hasLeft(w.sending, time.Now()) {
		w.enter(w.end(errExpired))
		return
	}
	r := &op.Request{Op: w.op, DB: w.key.DB, Proto: w.proto, Levels: w.levels, Owner: &delegated{w, 1 << uint(pos)}}
	way := w.routeBy(w.v)
	way.once = true
	if !w.c.forward(r, w.key.Name, w.args, way, pos) {
		r.Err = op.ErrChanging
		r.Owner.Complete(r)
	}
}

// delegated takes the outcome of a write that another node has run.
type delegated struct {
	w    *writeOp
	node uint64 // its position, as a set
}

// Complete implements Completer: it is the step of the state leading when the other node has answered.
// Where that node has done nothing, this one gets the lead. If that node has another ring or is about
// to stop, the write first waits for a ring that may bring it elsewhere.
func (d *delegated) Complete(r *op.Request) {
	w := d.w
	switch {
	case mayGoOn(r.Err), errors.Is(r.Err, op.ErrNoQuorum):
		w.refused |= d.node
		w.enter(writeLeading)
		return
	case errors.Is(r.Err, op.ErrChanging):
		w.refused |= d.node
		left := time.Until(w.deadline)
		if id, ok := w.park(); ok {
			w.c.timers.set(id, timerDeadline, left)
			w.c.timers.set(id, timerRing, ringWait)
			return
		}
	default:
		w.call.Out = append(w.call.Out[:0], r.Out...)
	}
	w.enter(w.end(r.Err))
}

// turnedAway ends a write at a node that is about to stop: another replica runs it as soon as all nodes
// know.
func (w *writeOp) turnedAway() writeState {
	if w.req != nil {
		return w.end(op.ErrChanging)
	}
	return w.end(errMoved)
}
