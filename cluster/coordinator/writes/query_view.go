package writes

import (
	"time"

	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/rpc/wire"
)

// confirmView gives a reply a view that R replicas hold, and that has all they had. It runs as a
// write without effect, which holds the key while it reads the quorum. Without that, the heads of a
// key that is written all the time would never be equal.
func (c *Coordinator) confirmView(v *quorum.View, r *reply, key replica.Key, q *wire.Message) error {
	l := op.Levels{R: op.Level(q.R), W: op.Level(q.R), Mode: op.Mode(q.Mode), Timeout: q.Timeout}
	operation := &op.Op{Write: true, Run: func(call *op.Call) {
		r.close()
		r.view, r.object = c.node.Options.Replica.NewView(key), call.Object.Clone()
		if call.Strict() {
			if r.now, r.end = call.Now, call.Deadline; !call.Exists {
				r.end = r.now - 1
			}
		}
	}}
	done, now := make(chan error, 1), time.Now()
	w := c.getWrite(queryView(done))
	w.set(v, key, operation, nil, l)
	w.Cmd.Kept, w.Cmd.Began, w.To.Deadline = true, now, c.node.Deadline(now, l.Timeout)
	w.onlyReads, w.single, w.takesLead = true, true, q.Flags&queryInsists != 0
	next := writeApplying
	if q.Flags&queryPending != 0 {
		if err := w.rep.BecomeStrict(false); err != nil {
			next = w.end(err)
		}
	}
	w.enter(next)
	c.node.Options.EndTurn()
	err := <-done
	if err == message.ErrMoved {
		return op.ErrChanging
	}
	return err
}

// queryView is the purpose of the write of confirmView. It gets the outcome.
type queryView chan<- error

// isStrict needs both a strict key and a linearizable read: a query makes no key strict.
func (queryView) isStrict(w *writeOp, found bool) bool {
	return found && w.c.node.IsLinearizable(w.To.View, w.To.Partition, w.To.Levels.Mode, w.To.Levels.R)
}

// withoutLead leaves the lead where it is, unless the query insists. The client's node asks the next replica.
func (queryView) withoutLead(w *writeOp) bool {
	if w.takesLead || w.leader() < 0 {
		return false
	}
	w.enter(w.end(op.ErrChanging))
	return true
}

func (q queryView) finish(w *writeOp, err error) {
	q <- err
	w.Release()
}
