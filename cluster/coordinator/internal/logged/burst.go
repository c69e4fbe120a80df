package logged

import (
	"time"

	"kvstore/cluster/coordinator/internal/replicate"
	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/flush"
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

	tokens  []ring.Token        // of all requests that were offered
	changes []*nodestate.Change // of the entries so far
	bytes   int                 // of the records and the replies
}

func newBurst(c *Coordinator) *burst {
	b := &burst{c: c, group: c.node.Options.Replica.NewGroup()}
	b.runner.Init(c.replicas, &b.to, &b.cmd, &b.call)
	return b
}

// RunBurst runs as many of the first requests as can run at once at this node, and returns their number and the bytes
// of their replies. It has done nothing with the others. All are operations on one key each, of one client, in one database
// and at the same levels.
//
// Unless none has run, done gets the first request once all that have run have their outcome. That may be before
// RunBurst returns. Their own Done is not called. The turn has to end afterwards.
func (c *Coordinator) RunBurst(v *quorum.View, requests []*op.Request, done op.Completer) (n, bytes int) {
	log := c.LogOf(v, requests[0].DB)
	if log == nil || !log.Status().IsServing {
		return 0, 0
	}
	b := c.bursts.Get().(*burst)
	defer b.free()
	if b.run.Begin(log); b.admit(v, requests) {
		n = b.runAll(requests)
	}
	if n == 0 {
		return 0, 0
	}
	for _, r := range requests[:n] {
		bytes += len(r.Out)
	}
	c.Await(&b.run, &b.to, bytes, b.leaveReplies(requests[:n], done))
	return n, bytes
}

// admit makes the checks that all requests have in common. After false they take the general way, which waits or names
// the error.
func (b *burst) admit(v *quorum.View, requests []*op.Request) bool {
	node, now, first := b.c.node, time.Now(), requests[0]
	for _, r := range requests {
		invariant.Check(r.DB == requests[0].DB && r.Op != op.Transaction, "logged: a burst has a program, or several databases")
		if b.tokens = append(b.tokens, ring.TokenOf(r.DB, r.Key)); r.Op.Write && !first.Op.Write {
			first = r
		}
	}
	levels, err := b.c.Raise(v, first)
	levels, timeout := node.LevelsAndTimeout(levels, first.Op.Write)
	b.to.Aim(v, replica.Key{Token: b.tokens[0]}, levels)
	b.to.Strict, b.to.Deadline, b.cmd.Began = true, node.Deadline(now, timeout, levels.Limit), now
	if node.NoticePause(now); err != nil || v.Leaving || !reachesMajority(v, b.to.Partition) {
		return false
	}
	if first.Op.Write && !b.takesWrites(first, now) {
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

// runAll runs requests until one would have to wait, and returns their number.
func (b *burst) runAll(requests []*op.Request) (n int) {
	b.group.SetProposer(&b.run)
	b.group.Prefetch(len(requests), func(i int) ring.Token { return b.tokens[i] })
	for n < len(requests) && b.bytes <= vary.LoopBytes.Or(maxBurstBytes) {
		ran, isHeldUp := b.runEntry(requests[n:], b.tokens[n:])
		if n += ran; isHeldUp {
			break
		}
	}
	b.dropCopies()
	b.run.See(b.group.Pending())
	for _, r := range requests[:n] {
		if r.Err, r.Needs = nil, flush.None; r.Op.Write {
			b.c.node.CountWrite(r)
		} else {
			b.c.node.CountRead(r)
		}
	}
	return n
}

func (b *burst) free() {
	b.c.node.Owner.Release(&b.to.Grant)
	clear(b.changes)
	b.tokens, b.changes, b.bytes = b.tokens[:0], b.changes[:0], 0
	b.to, b.cmd = replicate.Target{}, replicate.Command{}
	b.runner.Reset()
	if max(cap(b.call.Buf), cap(b.call.Out)) <= maxBurstBytes {
		b.c.bursts.Put(b)
	}
}
