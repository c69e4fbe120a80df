package txn

import (
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/internal/replicate"
	"kvstore/cluster/coordinator/internal/writes"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/op"
	"kvstore/cluster/rpc/wire"
	"kvstore/storage/vary"
)

// writeBatch runs writes from the front of a key's queue like the steps of one transaction. They share a
// working copy, a record, a message to each replica, and their outcome. Each keeps its own dot, reply and
// events, and no reply leaves before all are stored.
//
// A write that needs more than such a step runs singly: one that has to wait, and one that has a second run
// after Stale which a branch cannot give it. The writes before it run again without it.
type writeBatch struct {
	txn     // its job is the one that runs, and otherwise the first one
	jobs    []*writes.Job
	size    int                   // of their replies
	replies []replicate.ReplyList // the elements behind the length keep their memory
	step    [1]op.Step
}

func newWriteBatch(c *Coordinator) *writeBatch {
	return &writeBatch{txn: txn{c: c, routed: true, local: newBranch(c)}}
}

// RunBatch runs as many writes from the front of a queue as can share a batch, and returns their
// number. After 0 the first one has to run singly. The caller runs the queue, and holds no lock.
func (c *Coordinator) RunBatch(waiting []writes.Queued) (n int) {
	g, token := c.batches.Get().(*writeBatch), waiting[0].Job.To.Key.Token
	for waiting[0].Job.MayBatch() && !g.store(waiting) {
		g.dropPlaces()
		g.local.end()
		g.jobs = g.jobs[:0]
	}
	c.writes.NoteBatch(token, g.jobs)
	if n = len(g.jobs); n == 0 {
		g.free()
		return 0
	}
	if g.job.Cmd.Op == op.Transaction {
		c.node.Metrics.Transactions.Add(uint64(n))
	}
	if isFinal := g.local.wrote() || !g.mayRunAgain(); isFinal && g.publication == nil {
		g.local.replies = g.replies
	}
	g.local.replicate(nil, g)
	return n
}

// store runs writes and stores their effects. If it fails, it has marked at least one write as single.
func (g *writeBatch) store(waiting []writes.Queued) bool {
	first, b := waiting[0].Job, g.local
	g.job, g.size = first, 0
	g.reset(first.To.View, time.Now(), 0)
	b.runs = batchOfWrites
	for _, e := range waiting[:min(len(waiting), vary.WriteBatch.Or(writes.MaxBatch))] {
		j := e.Job
		if j == nil || !j.MayBatch() || g.isFull() {
			break
		}
		if !j.FitsBatchOf(first) {
			break
		}
		if j.AllowProgress(b.now); !j.To.Deadline.MayBegin(b.now) || j.BelongsElsewhere() || !g.add(j) {
			j.RunSingly()
			return false
		}
		g.jobs, g.size = append(g.jobs, j), g.size+len(j.Reply())
	}
	g.job = first
	g.takePlace()
	if g.listReplies() && !g.c.node.Options.Replica.Pressed() && b.store(first.To.Deadline, false) == nil {
		return true
	}
	for _, j := range g.jobs {
		j.RunSingly()
	}
	return false
}

// isFull reports whether further writes would need more memory than a branch keeps for its next use.
func (g *writeBatch) isFull() bool {
	b := g.local
	if len(b.keys) == 0 {
		return false
	}
	open := b.keys[0].s.Opened()
	return b.written+g.size > inflight.MaxKept/2 || open != nil && open.IsFilling()
}

// add runs a write on the working copy, and reports whether it may be part of the batch.
func (g *writeBatch) add(j *writes.Job) (fits bool) {
	if g.job = j; j.Cmd.Op == op.Transaction {
		fits = g.addProgram()
	} else {
		g.step[0] = op.Step{Op: j.Cmd.Op, DB: j.To.Key.DB, Proto: j.Cmd.Proto, Key: j.To.Key.Name, Args: j.Cmd.Args, Out: j.Reply()[:0]}
		fits = g.local.runLocked(g.step[:]) == nil && !g.needsOwnRun(j)
		j.SetReply(g.step[0].Out)
	}
	isSmall := fits && len(j.Reply()) <= inflight.MaxKept
	return isSmall && (len(g.local.keys) == 0 || g.local.keys[0].signFor(j) == nil)
}

func (g *writeBatch) addProgram() (fits bool) {
	g.programs, g.steps = g.c.writes.Programs(), 0
	g.run()
	publishes := g.publisher != nil && g.local.wrote() // a retry finds it by that write
	hasEnded := (len(g.after) == 0 || publishes) && g.rest == 0
	return g.err == nil && !g.discarded && hasEnded
}

// needsOwnRun reports whether a single write gives more than the step that has just run. Below a majority it
// confirms a run without effect by a read. And it runs again if a replica has a string that it has missed.
func (g *writeBatch) needsOwnRun(j *writes.Job) bool {
	k := g.local.keys[0]
	switch effect := k.p.call.Does(); {
	case k.p.to.IsAlone(), k.strict, effect == op.Adds:
		return false
	case effect == op.NoEffect:
		return !k.p.to.IsQuorum()
	}
	return j.Cmd.Op.DependsOnValue(j.Cmd.Args) && !k.s.Object.Collection.Used
}

// mayRunAgain reports whether the writes can run again if they have had no effect. Later writes of a client
// follow a plain write, but no transaction.
func (g *writeBatch) mayRunAgain() bool { return g.job.Cmd.Op == op.Transaction }

// committed implements committer.
func (g *writeBatch) committed(err error) {
	if p := g.publication; p != nil && err == nil {
		g.publication = nil
		p.send(g.after, func() { g.committed(nil) })
		return
	}
	g.dropPlaces()
	again, isUnconfirmed := isVoid(err) && g.mayRunAgain(), false
	switch isUnanswered := isVoid(err) || errors.Is(err, op.ErrTimeout); {
	case again, !isUnanswered:
	case !g.local.wrote() && g.local.hasStrict():
		isUnconfirmed = true
	default:
		err = op.ErrTimeout
	}
	if err == nil {
		g.sendReplies()
	}
	for _, j := range g.jobs {
		switch {
		case again:
			g.c.Transact(j, writes.Routed)
		case err == nil && !j.HasLocalClient() && len(g.replies) > 0:
			j.Release()
		case isUnconfirmed:
			j.Finish(j.Unconfirmed(g.local.partitions[0].tenure))
		case err == nil:
			j.NoteQuorum()
			j.Finish(nil)
		default:
			j.Finish(err)
		}
	}
	g.free()
}

func (g *writeBatch) free() {
	g.dropRest()
	clear(g.jobs[:cap(g.jobs)])
	if g.job, g.jobs, g.step[0] = nil, g.jobs[:0], (op.Step{}); !g.local.large {
		g.c.batches.Put(g)
	}
}

// listReplies makes the lists. It returns false if a sender may have given up one of the writes.
func (g *writeBatch) listReplies() bool {
	g.replies = g.replies[:0]
	now := time.Now()
	for _, j := range g.jobs {
		if g.c.node.HasLeft(j.Sending, now) {
			return false
		}
		if j.HasLocalClient() {
			continue
		}
		i := slices.IndexFunc(g.replies, func(l replicate.ReplyList) bool { return l.Node == j.To.Origin })
		if i < 0 {
			if g.c.node.IsAbandoned(j.Sending) { // it is the oldest of its node
				return false
			}
			i, g.replies = len(g.replies), inflight.Extend(g.replies)
			g.replies[i] = replicate.ReplyList{Node: j.To.Origin, Pos: j.To.OriginPos, Body: g.replies[i].Body[:0]}
		}
		l := &g.replies[i]
		l.Pos, l.Body = min(l.Pos, j.To.OriginPos), message.AppendString(binary.AppendUvarint(l.Body, j.To.OriginID), j.Reply())
	}
	return true
}

// sendReplies sends the lists that are not known to have arrived. A node ignores replies that it has had.
func (g *writeBatch) sendReplies() {
	for _, l := range g.replies {
		if !l.Delivered {
			m := g.c.node.GetMessage()
			m.Kind, m.ID, m.Body, m.Needs = wire.WriteReply, wire.Several, l.Body, g.c.node.AfterQuorum()
			_ = g.c.node.Send(l.Node, g.local.v, m) // the other node notices a lost connection
			g.c.node.PutMessage(m)
		}
	}
}
