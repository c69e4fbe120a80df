package coordinator

import (
	"errors"
	"sync"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/cluster/wire"
)

// mustLead reports whether the write needs the partition's lead: it is strict, depends on the value or
// takes its turn, and runs at one of several replicas, former ones included. A fallback needs none,
// because it runs a write only when no replica can be reached.
func (w *writeOp) mustLead() bool {
	return w.v.local[w.part] >= 0 && (len(w.v.lists[w.part]) > 1 || w.v.states[w.part].shrunk.Load()) && (w.strict || w.depends() || w.takesTurn())
}

// lostLead reports whether the lead has come or gone since the write ran, if the write needed it:
// another node may have run operations that this write has not seen.
func (w *writeOp) lostLead() bool {
	return w.v.states[w.part].needs.Load()&^needsMask != w.leadCount && w.mustLead()
}

// outlivesLead is lostLead for a stored write. That may count by a newer ring than it ran by, in which
// this node is no replica.
func (w *writeOp) outlivesLead() bool {
	return w.lostLead() || w.recounts && w.v.local[w.part] < 0 && !w.strict && (w.depends() || w.takesTurn())
}

// overstays reports whether the write was stored so long before it could be found among those under
// way that the lead may have been given up without it. The write has its id already. A plain write
// is acknowledged all the same: its reply is right.
func (w *writeOp) overstays() bool {
	return !w.recounts && (!w.strict || w.group != nil) && w.lostLead() && (w.strict || w.depends()) && !w.isAwaited() && w.c.sinceCreated(time.Now())-w.v.states[w.part].leadChanged.Load() >= int64(leadGrace)
}

// leadWait is a write that waits for the lead. It holds its key; see queues.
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
	l, isPlain := &c.leads, !w.strict && !w.depends()
	l.mu.Lock()
	if l.leaving {
		l.mu.Unlock()
		w.enter(w.turnedAway())
		return
	}
	if pos := c.leaderFor(w, &l.parts[part]); pos >= 0 {
		l.mu.Unlock()
		w.delegate(pos)
		return
	}
	id, ok := w.register()
	if !ok {
		l.mu.Unlock()
		w.enter(w.end(op.ErrNotReady))
		return
	}
	held := l.parts[part].state == leadHeld
	if !held {
		l.parts[part].waiting = append(l.parts[part].waiting, id)
	}
	l.mu.Unlock()
	c.Metrics.LeadWaits.Add(1)
	if held {
		c.wake(id, timerRing)
		return
	}
	if isPlain {
		c.timers.set(id, timerRing, fallbackAfter) // a replica may be in trouble by then
	}
	c.timers.set(id, timerDeadline, left)
	c.o.Lead(part)
}

// register lets the write be found while it waits. The goroutine that takes its id goes on with it.
func (w *writeOp) register() (id uint64, ok bool) {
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
	case why == timerDeadline && w.state == writeElecting:
		w.enter(w.end(op.ErrNoQuorum))
	case why == timerDeadline:
		w.enter(w.end(op.ErrNotReady)) // nothing was done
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

// leaderFor returns the position of the node that is to run a write because it has the lead, -1 if this
// node had better get the lead. The first replica of a partition takes the lead back. Other replicas
// take it only from a node that cannot be reached: each node judges for itself which nodes answer
// promptly, and the lead would go to and fro. A write is not sent back to the node that it came from:
// both hold its key, and would wait for each other. A transaction needs the lead here.
// The caller holds the leads' mu.
func (c *Coordinator) leaderFor(w *writeOp, l *lead) (pos int) {
	v, now := w.v, c.view.Load()
	if l.state != leadNone || l.holder == 0 || w.levels.W.IsLocal() && v.placements[w.part].ndcs > 1 {
		return -1
	}
	if w.owner != nil || w.isForwarded() && l.holder == w.origin {
		return -1
	}
	pos = v.replicaPosition(w.part, l.holder)
	if pos < 0 || pos >= v.placements[w.part].n || w.refused>>uint(pos)&1 != 0 {
		return -1
	}
	if now.local[w.part] == 0 && now.epoch >= l.epoch || v.peerAt(w.part, pos).reachNow() < Slow || c.o.Silent(l.holder) >= silentAfter {
		return -1
	}
	return pos
}

// delegate has the node that leads the partition run the write. The write goes on to hold its key here,
// so that later writes stay behind it.
func (w *writeOp) delegate(pos int) {
	if w.query != nil {
		w.enter(w.end(op.ErrNotReady)) // the client's node asks the next replica
		return
	}
	r := &Request{Op: w.op, DB: w.key.DB, Proto: w.proto, Levels: w.levels, Owner: &delegated{w, 1 << uint(pos)}}
	way := w.routeBy(w.v)
	way.once = true
	if !w.c.forward(r, w.key.Name, w.args, way, pos) {
		r.Err = op.ErrNotReady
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
func (d *delegated) Complete(r *Request) {
	w := d.w
	switch {
	case mayGoOn(r.Err), errors.Is(r.Err, op.ErrNoQuorum):
		w.refused |= d.node
		w.enter(writeLeading)
		return
	case errors.Is(r.Err, op.ErrNotReady):
		w.refused |= d.node
		left := time.Until(w.deadline)
		if id, ok := w.register(); ok {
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
		return w.end(op.ErrNotReady)
	}
	return w.end(errMoved)
}
