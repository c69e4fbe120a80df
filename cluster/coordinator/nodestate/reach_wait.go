package nodestate

import (
	"sync"
	"sync/atomic"

	"kvstore/cluster/coordinator/inflight"
)

// A request that too few nodes can serve waits while the reach of some of them is unknown. It is
// decided again after the next change of reach, and ends with ErrNoQuorum at its deadline. Nothing
// polls.

// reachWaiters has the requests that wait for a change of reach.
type reachWaiters struct {
	// changes counts the changes of any node's reach. It changes under mu.
	changes atomic.Uint64
	// refusedAt is the Uptime of the last RefuseHeld, for the requests that wait elsewhere.
	refusedAt atomic.Int64
	mu        sync.Mutex
	ids       []uint64      // guarded by mu: requests to wake
	next      chan struct{} // guarded by mu: closed at the next change; nil if no goroutine waits for it
}

// ReachChanged returns a channel that is closed at the next change by SetReach or SetStarting.
func (n *Node) ReachChanged() <-chan struct{} {
	d := &n.reachWaiters
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.next == nil {
		d.next = make(chan struct{})
	}
	return d.next
}

// ReachChanges returns how often the reach of any node has changed.
func (n *Node) ReachChanges() uint64 { return n.reachWaiters.changes.Load() }

// HasRefusedHeldSince reports whether RefuseHeld was called after an Uptime.
func (n *Node) HasRefusedHeldSince(uptime int64) bool {
	return n.reachWaiters.refusedAt.Load() > uptime
}

// AwaitReach wakes a request with inflight.WakeReach at the next change of reach. It does so at once if a
// change has happened since the caller read count from ReachChanges.
func (n *Node) AwaitReach(id, count uint64) {
	d := &n.reachWaiters
	d.mu.Lock()
	late := d.changes.Load() != count
	if !late {
		d.ids = append(d.ids, id)
	}
	d.mu.Unlock()
	if late {
		n.Timers.Set(id, inflight.WakeReach, 0)
	}
}

// reachChanged wakes the requests that wait for a change of reach. They run on the goroutine of the
// timers, because the caller may hold locks.
func (n *Node) reachChanged() {
	d := &n.reachWaiters
	d.mu.Lock()
	d.changes.Add(1)
	ids := d.ids
	d.ids = nil
	if d.next != nil {
		close(d.next)
		d.next = nil
	}
	d.mu.Unlock()
	for _, id := range ids {
		n.Timers.Set(id, inflight.WakeReach, 0)
	}
}

// RefuseHeld ends the writes and transactions that wait for a change of reach, with ErrNoQuorum.
func (n *Node) RefuseHeld() {
	d := &n.reachWaiters
	d.refusedAt.Store(int64(n.Uptime()))
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, id := range d.ids {
		n.Timers.Set(id, inflight.WakeDeadline, 0) // a read sees that it has time left, and waits on
	}
}

// SetStarting says whether this node is starting, and still finding out which nodes are up. While
// it is, partitions without a reachable replica count as Unknown. Their replicas may be starting
// too, and the fallbacks hold nothing yet.
func (n *Node) SetStarting(yes bool) {
	if n.starting.Swap(yes) != yes {
		n.reachChanged()
	}
}

// Starting returns the value of the last SetStarting.
func (n *Node) Starting() bool { return n.starting.Load() }
