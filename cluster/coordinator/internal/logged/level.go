package logged

import (
	"bytes"
	"context"
	"math/bits"
	"sync"
	"time"

	"kvstore/cluster/coordinator/deadline"
	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/flush"
	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/raft"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// The log gives each request a majority. One that asks for more runs like any other, and its client's node then has the replicas
// of that level catch up: each applies all that is committed by then. A copy with a hole does not count. So a read at the level
// one finds each write at the level all. The partner of a move has to answer a write too. With a hole it does so at once, because
// it catches up before it becomes a replica.

// CatchUpMethod is the method of the wire.Branch that asks a replica for that. Its body is one of the bytes below.
const CatchUpMethod = 34

const (
	forRead    = iota
	forWrite   // the replica flushes too
	forPartner // forWrite at the partner
)

// levelWait is a request on its way to a level above the majority.
type levelWait struct {
	c        *Coordinator
	level    op.Level
	done     op.Completer
	deadline deadline.Deadline
	request  *op.Request

	mu    sync.Mutex
	v     *quorum.View // guarded by mu, once the request has succeeded
	tally quorum.Tally // likewise
	id    uint64       // likewise: of the questions that the tally counts
}

// AwaitLevel comes before a request begins. It holds back the reply until a level has caught up, or returns why that cannot be.
func (c *Coordinator) AwaitLevel(v *quorum.View, r *op.Request, level op.Level) error {
	w := &levelWait{c: c, level: level, done: r.Done, request: r}
	if !w.countBy(v) {
		return op.ErrLevel
	}
	if usable, _, unknown := v.Survey(0); !w.tally.MetBy(usable | unknown) {
		return op.ErrNoQuorum
	}
	r.Done, r.AwaitsLevel = w, true
	return nil
}

// countBy begins a tally, and reports whether the view has enough replicas for it.
func (w *levelWait) countBy(v *quorum.View) (isPossible bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	newTally := quorum.NewReadTally
	if writes(w.request) {
		newTally = quorum.NewWriteTally
	}
	w.v, w.id = v, 0
	w.tally, isPossible = newTally(w.level, &v.Placements[0])
	return isPossible
}

// Complete implements op.Completer.
func (w *levelWait) Complete(r *op.Request) {
	node := w.c.node
	if r.Done, r.AwaitsLevel = w.done, false; r.Err != nil {
		r.Done.Complete(r)
		return
	}
	levels, timeout := node.LevelsAndTimeout(r.Effective, r.Op.Write)
	w.deadline = node.Deadline(time.Now(), timeout, levels.Limit)
	w.ask()
}

// ask asks the replicas of the present ring. The caller owns the wait.
func (w *levelWait) ask() {
	node, r, v, now := w.c.node, w.request, w.c.node.View(), time.Now()
	question := wire.Message{Kind: wire.Branch, Method: CatchUpMethod, Timeout: w.deadline.Patience(now)}
	place, left := &v.Placements[0], w.deadline.Left(now)
	purpose, asked := byte(forRead), place.All()
	if writes(r) {
		purpose, asked = forWrite, place.Writers()
	}
	if left <= 0 || !w.countBy(v) {
		w.end(op.ErrTimeout)
		return
	}
	w.mu.Lock()
	id, ok := node.Waiters.AddBegun(w, len(r.Out))
	w.id = id
	if w.mu.Unlock(); !ok {
		w.end(op.ErrTimeout)
		return
	}
	node.Timers.Set(id, inflight.WakeDeadline, left)
	for ; asked != 0; asked &= asked - 1 {
		pos := bits.TrailingZeros64(asked)
		m, to := question, v.IDAt(0, pos)
		if m.ID, m.Body = id, []byte{purpose}; pos == place.N {
			m.Body[0] = forPartner
		}
		if to == v.Self {
			w.c.catchUp(&m, func(ok bool) { w.note(id, to, ok) })
		} else if node.Send(to, v, &m) != nil {
			w.note(id, to, false)
		}
	}
}

// note takes the outcome at a node.
func (w *levelWait) note(id uint64, from ring.NodeID, ok bool) {
	w.mu.Lock()
	pos := w.v.ReplicaPosition(0, from)
	if pos < 0 || id != w.id {
		w.mu.Unlock()
		return
	}
	if bit := uint64(1) << uint(pos); ok {
		w.tally.OK |= bit
	} else {
		w.tally.Bad |= bit &^ w.tally.OK
	}
	isMet, isHopeless := w.tally.Met(), w.tally.Hopeless()
	w.mu.Unlock()
	switch {
	case !isMet && !isHopeless, !w.c.node.Waiters.Remove(id):
	case isMet:
		w.end(nil)
	default:
		w.end(op.ErrTimeout)
	}
}

// Receive implements inflight.Waiter.
func (w *levelWait) Receive(id uint64, from ring.NodeID, m *wire.Message) {
	if m.Status != wire.WrongEpoch {
		w.note(id, from, m.Status == wire.OK)
	} // else the newer ring wakes the wait
}

// Lost implements inflight.Waiter.
func (w *levelWait) Lost(id uint64, node ring.NodeID) { w.note(id, node, false) }

// Wake implements inflight.Waiter. A patient request goes on waiting while its level can be reached, up to its limit.
func (w *levelWait) Wake(id uint64, _ inflight.Reason) {
	node, now := w.c.node, time.Now()
	v := node.View()
	usable, _ := v.Reachable(0)
	w.mu.Lock()
	if v.Changed(0, w.v) {
		w.mu.Unlock()
		w.askAgain(id)
		return
	}
	late := usable & v.Placements[0].Writers() &^ w.tally.OK
	if w.tally.MetBy(w.tally.OK | late&^w.tally.Bad) {
		w.deadline.AwaitHeard(now)
	}
	left := w.deadline.Left(now)
	w.mu.Unlock()
	for ; late != 0; late &= late - 1 {
		if to := v.IDAt(0, bits.TrailingZeros64(late)); to != v.Self {
			node.NoteOverdue(to)
		}
	}
	if waits := left > inflight.Tick && node.Timers.Set(id, inflight.WakeDeadline, left); !waits && node.Waiters.Remove(id) {
		w.end(op.ErrTimeout)
	}
}

// askAgain follows a change of the replicas.
func (w *levelWait) askAgain(id uint64) {
	if node := w.c.node; node.Waiters.Remove(id) {
		w.deadline.AwaitHeard(time.Now())
		w.ask()
	}
}

func (w *levelWait) end(err error) {
	r := w.request
	if r.Err = err; err != nil {
		if r.Out = r.Out[:0]; r.More != nil {
			r.More.Close()
			r.More = nil
		}
		w.c.node.Metrics.Count(err)
	}
	r.Done.Complete(r)
}

// AcceptCatchUp takes a message with CatchUpMethod.
func (c *Coordinator) AcceptCatchUp(v *quorum.View, from ring.NodeID, m *wire.Message) {
	reply := wire.Message{Kind: wire.WriteReply, ID: m.ID, Needs: flush.None}
	c.catchUp(m, func(ok bool) {
		if !ok {
			reply.Status = wire.Timeout
		}
		_ = c.node.Send(from, v, &reply) // the other node notices a lost connection
	})
}

// catchUp does what a message with CatchUpMethod asks for. It does not block.
func (c *Coordinator) catchUp(m *wire.Message, then func(ok bool)) {
	timeout, flusher := m.Timeout, c.node.Options.Flusher
	flushes, isPartner := !bytes.Equal(m.Body, []byte{forRead}), bytes.Equal(m.Body, []byte{forPartner})
	hasBegun := c.node.Tasks.Go(0, func() {
		ctx, cancel := context.WithTimeout(c.node.Tasks.Context(), timeout)
		defer cancel()
		err := c.catchUpOnce(ctx)
		if isPartner && err == raft.ErrHole {
			then(true)
			return
		}
		for ; err == raft.ErrHole && ctx.Err() == nil; err = c.catchUpOnce(ctx) {
			time.Sleep(lagsAfter)
		}
		if err == nil && flushes {
			err = flusher.Wait(flusher.Resolve(flush.All))
		}
		then(err == nil)
	})
	if !hasBegun {
		then(false)
	}
}

// catchUpOnce is replog.Log.CatchUp. A node that has yet to get the sender's ring has only a hole.
func (c *Coordinator) catchUpOnce(ctx context.Context) error {
	if log := c.node.Options.Logs.Of(0); log != nil {
		return log.CatchUp(ctx)
	}
	return raft.ErrHole
}
