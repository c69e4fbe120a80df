package logged

import (
	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/flush"
	"kvstore/cluster/op"
	"kvstore/cluster/owner"
)

// replies is what remains of a burst until its outcome is known.
type replies struct {
	c        *Coordinator
	grant    owner.Grant
	request  *op.Request // has the replies already
	commands int
	changes  []*nodestate.Change
	program  keptProgram
}

// keptProgram is a copy of a transaction that has only read. It runs again if the term ends before it is confirmed.
type keptProgram struct {
	mem, key []byte
	args     [][]byte // empty if there is no such transaction
}

// leaveReplies follows the last of some commands of a burst. It takes over the grant and the reports.
func (b *burst) leaveReplies(r *op.Request, commands int) *replies {
	b.run.See(b.group.Pending())
	r.Err, r.Needs = nil, flush.None
	w := b.c.replies.Get().(*replies)
	w.request, w.commands, w.changes = r, commands, append(w.changes, b.changes...)
	w.grant, b.to.Grant = b.to.Grant, b.to.Grant.Copy()
	return w
}

func (w *replies) keepProgram(r *op.Request) {
	p := &w.program
	p.mem, p.key, p.args = inflight.Keep(p.mem, r.Key, append(p.args, r.Args...))
}

// runAgain passes the kept program to the next leader.
func (w *replies) runAgain() {
	r := w.request
	w.c.node.Owner.Release(&w.grant)
	r.Key, r.Args, r.NoCopy, r.IsCounted = w.program.key, w.program.args, false, true
	w.program = keptProgram{} // the request may refer to that memory for longer
	r.Track.Begin()
	w.c.writes.Submit(w.c.node.View(), r)
	w.free()
}

// Committed implements Waiter.
func (w *replies) Committed(err error) {
	node := w.c.node
	if err == message.ErrMoved && len(w.program.args) > 0 {
		w.runAgain()
		return
	}
	if err == message.ErrMoved { // the arguments are gone, so nothing runs again
		err = op.ErrNoQuorum
	}
	for _, change := range w.changes {
		node.EndChange(change, true)
	}
	r := w.request
	if err != nil {
		r.Out, r.Err = r.Out[:0], err
		for range w.commands {
			node.Metrics.Count(err)
		}
	}
	w.free()
	r.Done.Complete(r)
}

func (w *replies) free() {
	w.c.node.Owner.Release(&w.grant)
	clear(w.changes)
	w.request, w.changes, w.grant = nil, w.changes[:0], owner.Grant{}
	if w.program.args = w.program.args[:0]; cap(w.program.mem) <= inflight.MaxKept {
		w.c.replies.Put(w)
	}
}
