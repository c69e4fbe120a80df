package nodestate

import (
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/owner"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// View returns the present view, or nil before the first ring.
func (n *Node) View() *quorum.View { return n.view.Load() }

// SetLogFrom raises quorum.View.LogFrom for the requests that begin from now on.
func (n *Node) SetLogFrom(position uint64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.logFrom = max(n.logFrom, position)
	if v := n.View(); v != nil {
		n.view.Store(v.WithLogFrom(n.logFrom))
	}
}

// AdoptRing replaces the view, and wakes all requests; see coordinator.Coordinator.SetRing.
func (n *Node) AdoptRing(r *ring.Ring, settled bool) {
	var before, v *quorum.View
	var due time.Time
	if now := n.View(); now != nil && now.Ring.Q < r.Q {
		// Under the lock of a key, the view and the states of its partition have to agree on the number.
		n.Options.Replica.Exclusively(func() { before, v, due = n.replaceView(r) })
	} else {
		before, v, due = n.replaceView(r)
	}
	if !due.IsZero() {
		n.Options.LeadsDue()
	}
	n.ReviewElections()
	n.Options.Replica.Exclusively(func() {})
	n.bypassChanged(before, v) // again, for what was stored by the old view meanwhile
	if settled {
		for p := range ring.Partition(r.Q) {
			n.Settle(p, n.Disturbances(p))
		}
	}
	n.Waiters.WakeAll(inflight.WakeRing)
	n.Options.EndTurn()
}

// replaceView brings all states to a ring, and then the view. due says when requests for leads are.
func (n *Node) replaceView(r *ring.Ring) (before, v *quorum.View, due time.Time) {
	n.Options.Terms.SetRing(r, !n.Options.Replica.HoldsData())
	n.mu.Lock()
	before = n.View()
	v = quorum.NewView(before, r, n.Options.Self, &n.starting, n.peerLocked).WithLogFrom(max(n.logFrom, wire.LogStart))
	if before == nil {
		n.loadPending(v)
	}
	n.prepareBypasses(v)
	n.bypassChanged(before, v)
	for _, p := range n.Options.Retired {
		if int(p) < v.Ring.Q {
			n.copyStates.At(v, p).retired.Store(true)
		}
	}
	n.inheritCopyStates(before, v)
	due = n.Owner.Step(time.Now(), owner.Event{Kind: owner.Ring, Layout: v.Layout()}).Due // all requests are woken below
	n.view.Store(v)
	n.mu.Unlock()
	return before, v, due
}

// inheritCopyStates gives the halves of a doubled partition what is known of the whole. Options.Retired may be
// from before a doubling, so at the start an upper half is retired if its origin is.
func (n *Node) inheritCopyStates(before, v *quorum.View) {
	if before != nil && before.Ring.Q == v.Ring.Q {
		return
	}
	for p := range ring.Partition(v.Ring.Q) {
		s := n.copyStates.At(v, p)
		if before != nil {
			whole := n.copyStates.At(before, before.Ring.Enclosing(p))
			s.retired.Store(whole.retired.Load())
			s.collected.Store(whole.collected.Load())
		} else if origin, ok := v.Ring.Origin(p); ok && n.copyStates.At(v, origin).retired.Load() {
			s.retired.Store(true)
		}
	}
}

// ChangedSince reports whether this node's ring gives a partition other replicas, or another move,
// than it had in an epoch; see quorum.EpochOf.
func (n *Node) ChangedSince(p ring.Partition, epoch ring.Epoch) bool {
	v := n.View()
	return v != nil && int(p) < len(v.Since) && v.Since[p] > epoch
}

// Unserved returns the number of partitions that cannot take a write at the default level: too few
// of their replicas and fallbacks can be reached.
func (n *Node) Unserved() (count int) {
	v := n.View()
	if v == nil {
		return 0
	}
	l := n.Defaults()
	for p := range ring.Partition(v.Ring.Q) {
		if !v.Serves(p, l) {
			count++
		}
	}
	return count
}
