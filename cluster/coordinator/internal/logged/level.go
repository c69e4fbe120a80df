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
// one finds each write at the level all.

// CatchUpMethod is the method of the wire.Branch that asks a replica for that. Its body is 1 if the replica has to flush too, else 0.
const CatchUpMethod = 34

// levelWait is a request on its way to a level above the majority.
type levelWait struct {
	c        *Coordinator
	v        *quorum.View
	done     op.Completer
	deadline deadline.Deadline
	request  *op.Request

	mu    sync.Mutex
	tally quorum.Tally // guarded by mu, once the request has succeeded
}

// AwaitLevel comes before a request begins. It holds back the reply until a level has caught up, or returns why that cannot be.
func (c *Coordinator) AwaitLevel(v *quorum.View, r *op.Request, level op.Level) error {
	w := &levelWait{c: c, v: v, done: r.Done, request: r}
	if !w.tally.SetGroups(level, &v.Placements[0]) {
		return op.ErrLevel
	}
	if usable, _, unknown := v.Survey(0); !w.tally.MetBy(usable | unknown) {
		return op.ErrNoQuorum
	}
	r.Done, r.AwaitsLevel = w, true
	return nil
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
	question := wire.Message{Kind: wire.Branch, Method: CatchUpMethod, Timeout: max(timeout, levels.Limit), Body: []byte{0}}
	if writes(r) {
		question.Body[0] = 1
	}
	id, ok := node.Waiters.AddBegun(w, len(r.Out))
	if !ok {
		w.end(op.ErrTimeout)
		return
	}
	node.Timers.Set(id, inflight.WakeDeadline, timeout)
	for pos := range w.v.Placements[0].N {
		m, to := question, w.v.IDAt(0, pos)
		if m.ID = id; to == w.v.Self {
			w.c.catchUp(&m, func(ok bool) { w.note(id, to, ok) })
		} else if node.Send(to, node.View(), &m) != nil {
			w.note(id, to, false)
		}
	}
}

// note takes the outcome at a node.
func (w *levelWait) note(id uint64, from ring.NodeID, ok bool) {
	pos := w.v.ReplicaPosition(0, from)
	if pos < 0 {
		return
	}
	w.mu.Lock()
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
	w.note(id, from, m.Status == wire.OK)
}

// Lost implements inflight.Waiter.
func (w *levelWait) Lost(id uint64, node ring.NodeID) { w.note(id, node, false) }

// Wake implements inflight.Waiter. A patient request goes on waiting while its level can be reached, up to its limit.
func (w *levelWait) Wake(id uint64, _ inflight.Reason) {
	node, now := w.c.node, time.Now()
	usable, _ := node.View().Reachable(0)
	w.mu.Lock()
	late := usable & w.v.Placements[0].All() &^ w.tally.OK
	if w.tally.MetBy(w.tally.OK | late&^w.tally.Bad) {
		w.deadline.AwaitHeard(now)
	}
	left := w.deadline.Left(now)
	w.mu.Unlock()
	for ; late != 0; late &= late - 1 {
		if to := w.v.IDAt(0, bits.TrailingZeros64(late)); to != w.v.Self {
			node.NoteOverdue(to)
		}
	}
	if waits := left > inflight.Tick && node.Timers.Set(id, inflight.WakeDeadline, left); !waits && node.Waiters.Remove(id) {
		w.end(op.ErrTimeout)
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
	log, flusher := c.logIf(c.IsOn(c.node.View())), c.node.Options.Flusher
	timeout, flushes := m.Timeout, bytes.Equal(m.Body, []byte{1})
	hasBegun := log != nil && c.node.Tasks.Go(0, func() {
		ctx, cancel := context.WithTimeout(c.node.Tasks.Context(), timeout)
		defer cancel()
		err := log.CatchUp(ctx)
		for ; err == raft.ErrHole && ctx.Err() == nil; err = log.CatchUp(ctx) {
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
