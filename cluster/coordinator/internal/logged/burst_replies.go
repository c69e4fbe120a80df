package logged

import (
	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/flush"
	"kvstore/cluster/op"
	"kvstore/cluster/owner"
	"kvstore/cluster/raft"
	"kvstore/cluster/replog"
)

// replies is what remains of a burst until its outcome is known.
type replies struct {
	c        *Coordinator
	log      *replog.Log
	grant    owner.Grant
	request  *op.Request // has the replies already
	commands int
	entries  []proposedEntry // of plain commands
	changes  []*nodestate.Change
	kept     keptRequest // a transaction or a single read, in case the term ends without it
}

// proposedEntry is an entry of a burst, with the numbers of the commands and of the changes up to its end.
type proposedEntry struct {
	index             uint64
	commands, changes int32
}

// keptRequest is a copy of a request that may be submitted again.
type keptRequest struct {
	mem, key []byte
	args     [][]byte // empty if there is no such request
}

func (k *keptRequest) keep(r *op.Request) {
	k.mem, k.key, k.args = inflight.Keep(k.mem, r.Key, append(k.args, r.Args...))
}

// giveTo makes the request refer to the copy, for as long as it needs that.
func (k *keptRequest) giveTo(r *op.Request) {
	r.Key, r.Args, r.NoCopy = k.key, k.args, false
	*k = keptRequest{}
}

// noteEntry follows the last of so many commands. It notes the entry of those that have just run, if they have one.
func (b *burst) noteEntry(commands int) {
	if n, index := len(b.entries), b.run.written; index != 0 && (n == 0 || b.entries[n-1].index != index) {
		b.entries = append(b.entries, proposedEntry{index, int32(commands), int32(len(b.changes))})
	}
}

// leaveReplies follows the last of some commands of a burst. It takes over the grant and the reports.
func (b *burst) leaveReplies(r *op.Request, commands int) *replies {
	b.run.See(b.group.Pending())
	r.Err, r.Needs = nil, flush.None
	w := b.c.replies.Get().(*replies)
	w.log, w.request, w.commands = b.run.log, r, commands
	w.entries, w.changes = append(w.entries, b.entries...), append(w.changes, b.changes...)
	w.grant, b.to.Grant = b.to.Grant, b.to.Grant.Copy()
	return w
}

// Committed implements Waiter.
func (w *replies) Committed(err error) {
	node, r := w.c.node, w.request
	last, reported := w.lastCommitted(err), len(w.changes)
	if err == message.ErrMoved {
		err, reported = op.ErrDeposed, int(last.changes)
	}
	for i, change := range w.changes {
		node.EndChange(change, i < reported)
	}
	if err == op.ErrDeposed && len(w.kept.args) > 0 {
		w.runAgain()
		return
	}
	if r.Burst.Committed, r.Err = last.commands, err; err == op.ErrTimeout {
		r.Out = r.Out[:0]
		for range w.commands {
			node.Metrics.Count(err)
		}
	}
	w.free()
	r.Done.Complete(r)
}

// lastCommitted returns the last entry that is known to be committed, after the wait has ended with an error or nil.
func (w *replies) lastCommitted(err error) (last proposedEntry) {
	for _, e := range w.entries {
		if err != nil && w.log.Check(replog.MarkOf(raft.Position{Term: w.request.Burst.Term, Index: raft.Index(e.index)})) != replog.Done {
			break
		}
		last = e
	}
	return last
}

// runAgain passes the kept request to the next leader.
func (w *replies) runAgain() {
	c, r := w.c, w.request
	w.kept.giveTo(r)
	if r.IsCounted = true; r.Sight != nil {
		r.Sight.WasCurrent = false
	}
	w.free()
	c.Forward(c.node.View(), r)
}

func (w *replies) free() {
	w.c.node.Owner.Release(&w.grant)
	clear(w.changes)
	w.request, w.entries, w.changes, w.grant = nil, w.entries[:0], w.changes[:0], owner.Grant{}
	if w.kept.args = w.kept.args[:0]; cap(w.kept.mem) <= inflight.MaxKept {
		w.c.replies.Put(w)
	}
}
