package coordinator

import (
	"errors"
	"time"

	"kvstore/cluster/op"
)

// gathering runs writes from the front of a key's queue like the steps of one transaction. They share a
// working copy, a record, a message to each replica, and their outcome. Each keeps its own dot, reply and
// events, and no reply leaves before all are stored.
//
// A write that needs more than such a step runs singly: one that has to wait, and one that has a second run
// after Stale which a branch cannot give it. The writes before it run again without it.
type gathering struct {
	txn     // its w is the write that runs, and otherwise the first one
	writes  []*writeOp
	size    int         // of their replies
	replies []replyList // the elements behind the length keep their memory
	step    [1]op.Step
}

func newGathering(c *Coordinator) *gathering {
	return &gathering{txn: txn{c: c, routed: true, local: newBranch(c)}}
}

// runTogether runs as many writes from the front of a queue as can share a gathering, and returns their
// number. After 0 the first one has to run singly. The caller runs the queue, and holds no lock.
func (c *Coordinator) runTogether(waiting []queued) (n int) {
	g, token := c.gatherer.pool.Get().(*gathering), waiting[0].write.key.Token
	for waiting[0].write.mayGather() && !g.store(waiting) {
		g.local.end()
		g.writes = g.writes[:0]
	}
	if n = len(g.writes); n > 1 {
		c.Metrics.Gathered.Add(uint64(n))
	} else if c.o.GatherFor == 0 {
		c.gatherer.cool(token)
	}
	if n == 0 {
		g.free()
		return 0
	}
	c.queues.uncount(g.writes...)
	if g.w.op == op.Transaction {
		c.Metrics.Transactions.Add(uint64(n))
	}
	if g.local.wrote || !g.mayRunAgain() {
		g.local.replies = g.replies
	}
	g.local.replicate(nil, g)
	return n
}

// store runs writes and stores their effects. If it fails, it has marked at least one write as single.
func (g *gathering) store(waiting []queued) bool {
	first, b := waiting[0].write, g.local
	g.w, g.size = first, 0
	g.reset(first.v, time.Now(), 0)
	b.inQueue, b.gathered = true, true
	for _, e := range waiting[:min(len(waiting), maxGathered)] {
		w := e.write
		if w == nil || !w.mayGather() || g.isFull() {
			break
		}
		if w.depends = w.op == op.Transaction || dependsOnValue(w.op, w.args); !w.runsLike(first) {
			break
		}
		if b.now.After(w.deadline) || w.belongsElsewhere() || !g.add(w) {
			w.single = true
			return false
		}
		g.writes, g.size = append(g.writes, w), g.size+len(w.call.Out)
	}
	g.w = first
	if g.listReplies() && !g.c.o.Replica.Pressed() && b.store(first.deadline, false) == nil {
		return true
	}
	for _, w := range g.writes {
		w.single = true
	}
	return false
}

// isFull reports whether further writes would need more memory than a branch keeps for its next use.
func (g *gathering) isFull() bool {
	b := g.local
	if len(b.keys) == 0 {
		return false
	}
	open := b.keys[0].s.Opened()
	return b.written+g.size > maxKept/2 || open != nil && open.IsFilling()
}

// add runs a write on the working copy, and reports whether it may be part of the gathering.
func (g *gathering) add(w *writeOp) (fits bool) {
	if g.w = w; w.op == op.Transaction {
		fits = g.addProgram()
	} else {
		g.step[0] = op.Step{Op: w.op, DB: w.key.DB, Proto: w.proto, Key: w.key.Name, Args: w.args, Out: w.call.Out[:0]}
		fits = g.local.runLocked(g.step[:]) == nil && !g.needsOwnRun(w)
		w.call.Out = g.step[0].Out
	}
	return fits && len(w.call.Out) <= maxKept
}

func (g *gathering) addProgram() (fits bool) {
	g.programs, g.steps = *g.c.txns.programs.Load(), 0
	g.run()
	hasEnded := len(g.after) == 0 && g.rest == 0
	return g.err == nil && !g.discarded && hasEnded
}

// needsOwnRun reports whether a single write gives more than the step that has just run. Below a majority it
// confirms a run without effect by a read. And it runs again if a replica has a string that it has missed.
func (g *gathering) needsOwnRun(w *writeOp) bool {
	k := g.local.keys[0]
	switch effect := k.p.call.Does(); {
	case k.p.isAlone(), k.strict, effect == op.Adds:
		return false
	case effect == op.NoEffect:
		return !k.p.isMajority()
	}
	return w.depends && !k.s.Object.Collection.Used
}

// mayRunAgain reports whether the writes can run again if they have had no effect. Later writes of a client
// follow a plain write, but no transaction.
func (g *gathering) mayRunAgain() bool { return g.w.op == op.Transaction }

// committed implements committer.
func (g *gathering) committed(err error) {
	again := isVoid(err) && g.mayRunAgain()
	switch isUnanswered := isVoid(err) || errors.Is(err, op.ErrTimeout); {
	case again, !isUnanswered:
	case !g.local.wrote && g.local.hasStrict():
		err = op.ErrNoQuorum
	default:
		err = op.ErrTimeout
	}
	if err == nil {
		g.sendReplies()
	}
	for _, w := range g.writes {
		switch {
		case again:
			w.transact(true)
		case err == nil && w.req == nil && len(g.replies) > 0:
			g.c.putWrite(w)
		default:
			w.err = err // not w.end, which knows nothing of the effects
			w.enter(writeDone)
		}
	}
	g.free()
}

func (g *gathering) free() {
	g.dropRest()
	clear(g.writes[:cap(g.writes)])
	if g.w, g.writes, g.step[0] = nil, g.writes[:0], (op.Step{}); !g.local.large {
		g.c.gatherer.pool.Put(g)
	}
}
