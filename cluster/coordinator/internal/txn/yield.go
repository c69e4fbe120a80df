package txn

import (
	"slices"
	"sync/atomic"
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/internal/writes"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
)

// A branch cannot store its effects in a partition that its node has lost, or whose strict keys it no
// longer leads. Other branches may have stored theirs by then. So a node lets its branches end before
// such a ring is proposed, and again before it adopts it. It begins no new ones in those partitions.

// yieldState is what Yield knows of a partition.
type yieldState struct {
	branches atomic.Int32 // those with a claim
	// No branch begins by a ring of yieldsBy or earlier, up to the uptime yieldsUntil.
	yieldsBy    atomic.Uint64
	yieldsUntil atomic.Int64
}

// Yield waits for the branches in partitions that the ring after an epoch is to take from this node. A branch
// that lasts longer than its lease must renew its claim, which fails before anything is stored. New branches
// wait for that ring, but only for one more lease: it may never be chosen.
func (c *Coordinator) Yield(epoch ring.Epoch, ps []ring.Partition) {
	v := c.node.View()
	if v == nil {
		return
	}
	lease := writes.CommitLease + quorum.RoundTrips*v.RoundTrip()
	ps = slices.DeleteFunc(ps, func(p ring.Partition) bool { return int(p) >= v.Ring.Q })
	yield := func(d time.Duration) {
		for _, p := range ps {
			quorum.StoreMax(&c.yields.At(v, p).yieldsBy, uint64(epoch))
			c.yields.At(v, p).yieldsUntil.Store(int64(c.node.Uptime() + d))
		}
	}
	yield(2 * lease)
	hasBranches := func(p ring.Partition) bool { return c.yields.At(v, p).branches.Load() > 0 }
	for until := time.Now().Add(lease); slices.ContainsFunc(ps, hasBranches) && time.Now().Before(until); {
		time.Sleep(inflight.Tick)
	}
	yield(lease)
}

// DrainBranches is Yield for a ring that is chosen already. No branch outlasts a doubling.
func (c *Coordinator) DrainBranches(r *ring.Ring) {
	v := c.node.View()
	if r.Preparing {
		c.startLull(doublingLull)
	}
	if v == nil {
		return
	}
	var lost []ring.Partition
	for p := range ring.Partition(v.Ring.Q) {
		if v.Ring.Q != r.Q || v.Stores(p) && c.loses(r, p) {
			lost = append(lost, p)
		}
	}
	c.Yield(v.Epoch, lost)
}

// Adopted follows DrainBranches once requests go by r.
func (c *Coordinator) Adopted(r *ring.Ring) {
	if !r.Preparing {
		c.EndLull(doublingLull)
	}
}

// loses reports whether a branch in a partition that this node stores could not commit by r.
func (c *Coordinator) loses(r *ring.Ring, p ring.Partition) bool {
	self := c.node.Options.Self
	t, moves := r.TransferOf(p)
	isPaired := moves && (t.From == self || t.To == self)
	stores := r.Holds(p, self) || isPaired
	return !stores || c.node.Options.Terms.EndsTenure(r, p)
}

// pin makes Yield wait until unpin. It returns message.ErrMoved if it comes too late for that.
func (p *partitionWrite) pin() error {
	if p.b.claim == nil {
		return nil
	}
	if p.pinAlways(); p.isLost() {
		return message.ErrMoved
	}
	return nil
}

// pinAlways is pin for a branch that waits even if it has no claim. validate tells whether it comes too late.
func (p *partitionWrite) pinAlways() {
	if p.pinned == nil {
		p.pinned = p.c.yields.At(p.b.v, p.partition)
		p.pinned.branches.Add(1)
	}
}

func (p *partitionWrite) unpin() {
	if p.pinned != nil {
		p.pinned.branches.Add(-1)
		p.pinned = nil
	}
}

// isLost reports whether a newer ring than that of the branch takes the partition from this node.
func (p *partitionWrite) isLost() bool {
	v := p.b.v
	s := p.c.yields.At(v, p.partition)
	return uint64(v.Since[p.partition]) <= s.yieldsBy.Load() && int64(p.c.node.Uptime()) < s.yieldsUntil.Load()
}
