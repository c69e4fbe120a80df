package logged

import (
	"time"

	"kvstore/cluster/coordinator/deadline"
	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/internal/replicate"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/op"
	"kvstore/cluster/replog"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// Waiter takes the outcome of a run.
type Waiter interface {
	// Committed is called once, on any goroutine, and must not block. Without an error the replies may leave. After
	// op.ErrTimeout the outcome is unknown. message.ErrMoved says that the term has ended, and that the last entry of the run
	// will never be committed, if it has one.
	Committed(err error)
}

// WaiterFunc is a Waiter.
type WaiterFunc func(error)

// Committed calls the function.
func (f WaiterFunc) Committed(err error) { f(err) }

// wait is a run between its last command and its outcome. It is registered under an id, and the goroutine that removes that
// id owns it.
type wait struct {
	c         *Coordinator
	log       *replog.Log
	mark      replog.Mark
	partition ring.Partition
	deadline  deadline.Deadline
	size      int
	isSigned  bool
	by        Waiter
}

// Await ends a run, which holds size bytes. It may call the waiter before it returns. The turn has to end afterwards.
func (c *Coordinator) Await(r *Run, to *replicate.Target, size int, by Waiter) {
	w := c.waits.Get().(*wait)
	w.log, w.mark, w.partition, w.deadline, w.size, w.by = r.log, r.mark(), to.Partition, to.Deadline, size, by
	w.isSigned = !r.signs.IsEmpty()
	w.begin(time.Now())
}

// begin waits for the mark until the deadline.
func (w *wait) begin(now time.Time) {
	node, log, mark, left := w.c.node, w.log, w.mark, w.deadline.Left(now)
	id, ok := node.Waiters.AddBegun(w, w.size)
	if !ok { // the node stops
		w.end(op.ErrTimeout)
		return
	}
	node.Timers.Set(id, inflight.WakeDeadline, left)
	if outcome := log.Await(mark, w, id); outcome != replog.Pending {
		w.Decided(id, outcome)
	}
}

// Decided implements replog.Waiter.
func (w *wait) Decided(id uint64, o replog.Outcome) {
	switch {
	case !w.c.node.Waiters.Remove(id):
	case o == replog.Done:
		w.end(nil)
	default:
		w.end(message.ErrMoved)
	}
}

// Wake implements inflight.Waiter. A patient request goes on waiting while a majority can be reached, up to its limit.
// A signed one does not wait for a log that may never hear the next leader, because its node can inquire.
func (w *wait) Wake(id uint64, why inflight.Reason) {
	node := w.c.node
	if why != inflight.WakeDeadline || !node.Waiters.Remove(id) {
		return
	}
	now := time.Now()
	if node.View().ReachesMajority(w.partition) && (!w.isSigned || w.log.Status().IsServing) {
		w.deadline.AwaitHeard(now)
	}
	if w.deadline.Left(now) > inflight.Tick {
		w.begin(now)
	} else {
		w.end(op.ErrTimeout)
	}
}

// Receive implements inflight.Waiter. The log has the messages.
func (*wait) Receive(uint64, ring.NodeID, *wire.Message) {}

// Lost implements inflight.Waiter. The log goes on with the other replicas.
func (*wait) Lost(uint64, ring.NodeID) {}

func (w *wait) end(err error) {
	by := w.by
	w.by = nil
	w.c.waits.Put(w)
	by.Committed(err)
}

// AwaitAdmission follows a Run.Admit that has failed. It wakes a parked request when another one may succeed.
func (c *Coordinator) AwaitAdmission(log *replog.Log, id uint64) {
	if log.AwaitAdmission((*admissions)(c), id) == replog.Done { // perhaps in another term, which the next turn ends
		c.node.Timers.Set(id, inflight.WakeRing, inflight.Tick)
	}
}

// admissions implements replog.Waiter for AwaitAdmission.
type admissions Coordinator

func (c *admissions) Decided(id uint64, _ replog.Outcome) { c.node.Waiters.Wake(id, inflight.WakeRing) }
