package coordinator

import (
	"time"

	"kvstore/cluster/ring"
)

// A branch cannot store its effects in a partition that its node has lost, or whose strict keys it no
// longer leads. Other branches may have stored theirs by then. So a node lets its branches end before it
// adopts such a ring, and begins no new ones in those partitions.

// drainBranches waits for the branches in the partitions that r takes from this node. A branch that
// lasts longer than commitLease must renew its claim, which fails before anything is stored.
func (c *Coordinator) drainBranches(r *ring.Ring) {
	v := c.view.Load()
	if v == nil || v.ring.Q != r.Q {
		return
	}
	var lost []*copyState
	for p := range ring.Partition(r.Q) {
		if v.stores(p) && c.loses(r, p) {
			v.states[p].lostAt.Store(uint64(EpochOf(r)))
			lost = append(lost, &v.states[p])
		}
	}
	until := time.Now().Add(commitLease)
	for _, s := range lost {
		for s.branches.Load() > 0 && time.Now().Before(until) {
			time.Sleep(leadPoll)
		}
	}
}

// loses reports whether a branch in a partition that this node stores could not commit by r.
func (c *Coordinator) loses(r *ring.Ring, p ring.Partition) bool {
	self := c.o.Self
	t, moves := r.TransferOf(p)
	stores := r.Holds(p, self) || moves && (t.From == self || t.To == self)
	return !stores || c.o.Terms != nil && c.o.Terms.EndsTenure(r, p)
}

// pin makes drainBranches wait until unpin. It returns errMoved if it comes too late for that.
func (p *partWrite) pin() error {
	if p.pinned = p.b.claim != nil; !p.pinned {
		return nil
	}
	if p.b.v.states[p.part].branches.Add(1); p.isLost() {
		return errMoved
	}
	return nil
}

func (p *partWrite) unpin() {
	if p.pinned {
		p.pinned = false
		p.b.v.states[p.part].branches.Add(-1)
	}
}

// isLost reports whether a newer ring than that of the branch takes the partition from this node.
func (p *partWrite) isLost() bool {
	return p.b.v.states[p.part].lostAt.Load() > uint64(p.b.v.epoch)
}
