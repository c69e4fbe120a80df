package logged

import (
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/op"
	"kvstore/cluster/owner"
)

// replies is what remains of a burst until its outcome is known.
type replies struct {
	c        *Coordinator
	grant    owner.Grant
	requests []*op.Request // have their replies already
	changes  []*nodestate.Change
	done     op.Completer
}

// leaveReplies takes the grant and the reports from a burst whose requests have run.
func (b *burst) leaveReplies(requests []*op.Request, done op.Completer) *replies {
	w := b.c.replies.Get().(*replies)
	w.requests, w.changes, w.done = append(w.requests, requests...), append(w.changes, b.changes...), done
	w.grant, b.to.Grant = b.to.Grant, b.to.Grant.Copy()
	return w
}

// Committed implements Waiter.
func (w *replies) Committed(err error) {
	node := w.c.node
	if err == message.ErrMoved { // the arguments are gone, so nothing runs again
		err = op.ErrNoQuorum
	}
	for _, change := range w.changes {
		node.EndChange(change, true)
	}
	if err != nil {
		for _, r := range w.requests {
			r.Out, r.Err = r.Out[:0], err
			node.Metrics.Count(err)
		}
	}
	first, done := w.requests[0], w.done
	w.free()
	done.Complete(first)
}

func (w *replies) free() {
	w.c.node.Owner.Release(&w.grant)
	clear(w.requests)
	clear(w.changes)
	w.requests, w.changes, w.done, w.grant = w.requests[:0], w.changes[:0], nil, owner.Grant{}
	w.c.replies.Put(w)
}
