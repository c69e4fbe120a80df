package coordinator

import (
	"time"

	"kvstore/cluster/ring"
)

// A branch cannot store its effects in a partition that its node has lost, and other branches may
// have stored theirs by then. So a node lets its branches end before it adopts such a ring, and
// begins no new ones in those partitions.

// drainBranches waits for the branches in the partitions that this node does not store by r. A branch
// that lasts longer than commitLease must renew its claim, which fails before anything is stored.
func (c *Coordinator) drainBranches(r *ring.Ring) {
	v := c.view.Load()
	if v == nil || v.ring.Q != r.Q {
		return
	}
	var lost []*copyState
	for p := range ring.Partition(r.Q) {
		if !v.stores(p) || r.Holds(p, v.self) {
			continue
		}
		if t, moves := r.TransferOf(p); !moves || t.From != v.self && t.To != v.self {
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
