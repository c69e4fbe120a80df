package logged

import (
	"time"

	"kvstore/cluster/coordinator/internal/replicate"
	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/op"
	"kvstore/cluster/owner"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/storage/invariant"
	"kvstore/storage/vary"
)

// maxBurstBytes bounds the records and replies of a burst, which keeps its event loop for as long as they take.
const maxBurstBytes = 4 * op.Large

// burst is commands of one client that run at once, in their order. Their entries take their indexes in turn, so they
// need no program. They share their admission and their wait. Up to some tens of them also share an entry (burst_entry.go).
//
// A burst is free again before the commit, so the next one finds its memory in the processor's cache. Only its replies wait.
type burst struct {
	c     *Coordinator
	run   Run
	group *replica.Group
	to    replicate.Target
	entry
	program program
	step    *op.Step // of the program, while it runs; else nil

	tokens  []ring.Token        // of all commands that were offered
	entries []proposedEntry     // so far
	changes []*nodestate.Change // of these
	out     []byte              // has the replies so far
	bytes   int                 // of the records and the replies
}

func newBurst(c *Coordinator) *burst {
	b := &burst{c: c, group: c.node.Options.Replica.NewGroup()}
	b.runner.Init(c.replicas, &b.to, &b.cmd, &b.call)
	return b
}

// RunBurst runs as many of the first commands as can run at once on one log of this node, and returns their number. It has done nothing
// with the others. The request has what they have in common, and its Op becomes one of theirs.
//
// Unless none has run, the request completes once all that have run have their outcome. That may be before RunBurst
// returns, and the commands need not outlive the call. Out has their replies behind each other, or Err is the error of each.
// That may be op.ErrDeposed. Found and Examined are those of the first. The turn has to end afterwards.
func (c *Coordinator) RunBurst(v *quorum.View, r *op.Request, commands []op.Plain) (n int) {
	return c.runBurst(v, r, commands, false)
}

// RunRead is RunBurst for the read of a request. It submits that read again if the term ends.
func (c *Coordinator) RunRead(v *quorum.View, r *op.Request) (hasRun bool) {
	r.Burst.Term = 0
	return c.runBurst(v, r, []op.Plain{{Op: r.Op, Key: r.Key, Args: r.Args}}, true) > 0
}

func (c *Coordinator) runBurst(v *quorum.View, r *op.Request, commands []op.Plain, keepsRequest bool) (n int) {
	first := ring.TokenOf(r.DB, commands[0].Key)
	b := c.beginBurst(v, r.DB, first)
	if b == nil {
		return 0
	}
	defer b.free()
	r.Op, b.tokens = commands[0].Op, append(b.tokens, first)
	for i := range commands {
		next := &commands[i]
		invariant.Check(next.Op != op.Transaction, "logged: a burst has a program")
		if i > 0 {
			b.tokens = append(b.tokens, ring.TokenOf(r.DB, next.Key))
		}
		if next.Op.Write {
			r.Op = next.Op
		}
	}
	if b.admit(v, r, first) && (r.Burst.Term == 0 || r.Burst.Term == b.run.term) {
		b.out, r.Burst.Term = r.Out[:0], b.run.term
		n = b.runAll(r, commands)
		r.Out, b.out = b.out, nil
	}
	if n == 0 {
		return 0
	}
	r.Found, r.Examined, r.More = commands[0].Found, commands[0].Examined, nil
	if !isServed(r) {
		c.node.CountPlain(r, commands[:n])
	}
	w := b.leaveReplies(r, n)
	if r.Sight != nil {
		r.Sight.WasCurrent = b.run.hasSeenOnlyCommitted()
	}
	if keepsRequest {
		w.kept.keep(r)
	}
	c.Await(&b.run, &b.to, len(r.Out), w)
	return n
}

// beginBurst returns an empty burst on the log of a key, or nil unless that serves here.
func (c *Coordinator) beginBurst(v *quorum.View, db uint8, t ring.Token) *burst {
	log := c.Serving(v, db, t)
	if log == nil {
		return nil
	}
	b := c.bursts.Get().(*burst)
	b.run.Begin(log, v.Ring.Q)
	b.group.SetProposer(&b.run)
	return b
}

// admit makes the checks that all commands have in common. The request is a write if any of them is. After false they take
// the general way, which waits or names the error.
func (b *burst) admit(v *quorum.View, r *op.Request, t ring.Token) bool {
	node, now := b.c.node, time.Now()
	levels, above, err := b.c.Raise(v, r)
	levels, timeout := node.LevelsAndTimeout(levels, r.Op.Write)
	b.to.Aim(v, replica.Key{Token: t}, levels)
	b.to.Strict, b.to.Deadline, b.cmd.Began = true, node.Deadline(now, timeout, levels.Limit), now
	asksMajority := err == nil && above == 0
	if node.NoticePause(now); !asksMajority || v.Leaving || !v.ReachesMajority(b.to.Partition) {
		return false
	}
	if r.Op.Write && !b.takesWrites(r, now) {
		return false
	}
	need := node.Owner.Admit(&b.to.Grant, b.to.Lead(), owner.Intent{Strict: true})
	return need != owner.GetLead && need != owner.GetTerm && b.run.Admit(b.to.Grant.Tenure)
}

// takesWrites reports whether the node has room for the writes of a client, and knows that it still waits.
func (b *burst) takesWrites(r *op.Request, now time.Time) bool {
	node := b.c.node
	return !node.IsCrowded() && !node.Options.Replica.Pressed() && !node.HasLeft(nodestate.SendingOfClient(r), now)
}

// runAll runs commands until one would have to wait, and returns their number.
func (b *burst) runAll(r *op.Request, commands []op.Plain) (n int) {
	b.prefetch()
	for n < len(commands) && b.bytes <= vary.LoopBytes.Or(maxBurstBytes) {
		ran, isHeldUp := b.runEntry(r, commands[n:], b.tokens[n:])
		if n += ran; ran > 0 {
			b.noteEntry(n)
		}
		if isHeldUp {
			break
		}
	}
	b.dropCopies()
	return n
}

// prefetch announces the loads of the keys in tokens.
func (b *burst) prefetch() {
	b.group.Prefetch(len(b.tokens), func(i int) ring.Token { return b.tokens[i] })
}

func (b *burst) free() {
	b.c.node.Owner.Release(&b.to.Grant)
	clear(b.changes)
	b.tokens, b.entries, b.changes, b.bytes = b.tokens[:0], b.entries[:0], b.changes[:0], 0
	b.to, b.cmd = replicate.Target{}, replicate.Command{}
	b.runner.Reset()
	if max(cap(b.call.Buf), cap(b.call.Out)) <= maxBurstBytes {
		b.c.bursts.Put(b)
	}
}
