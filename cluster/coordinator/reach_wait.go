package coordinator

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// A request that too few nodes can serve waits while the reach of some of them is unknown. It is
// decided again after the next change of reach, and ends with ErrNoQuorum at its deadline. Nothing
// polls.

// reachWaiters has the requests that wait for a change of reach.
type reachWaiters struct {
	// changes counts the changes of any node's reach. It changes under mu.
	changes atomic.Uint64
	// refusals counts the calls of RefuseHeld, for transactions, which wait on their own goroutines.
	refusals atomic.Uint64
	mu       sync.Mutex
	ids      []uint64      // guarded by mu: requests to wake
	next     chan struct{} // guarded by mu: closed at the next change; nil if no goroutine waits for it
}

// ReachChanged returns a channel that is closed at the next change by SetReach or SetStarting.
func (n *nodeState) ReachChanged() <-chan struct{} {
	d := &n.reachWaiters
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.next == nil {
		d.next = make(chan struct{})
	}
	return d.next
}

// ReachChanges returns how often the reach of any node has changed.
func (n *nodeState) ReachChanges() uint64 { return n.reachWaiters.changes.Load() }

// HeldRefusals returns how often RefuseHeld was called.
func (n *nodeState) HeldRefusals() uint64 { return n.reachWaiters.refusals.Load() }

// AwaitReach wakes a request with timerReach at the next change of reach. It does so at once if a
// change has happened since the caller read count from ReachChanges.
func (n *nodeState) AwaitReach(id, count uint64) {
	d := &n.reachWaiters
	d.mu.Lock()
	late := d.changes.Load() != count
	if !late {
		d.ids = append(d.ids, id)
	}
	d.mu.Unlock()
	if late {
		n.Timers.Set(id, timerReach, 0)
	}
}

// reachChanged wakes the requests that wait for a change of reach. They run on the goroutine of the
// timers, because the caller may hold locks.
func (n *nodeState) reachChanged() {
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
		n.Timers.Set(id, timerReach, 0)
	}
}

// RefuseHeld ends the writes and transactions that wait for a change of reach, with ErrNoQuorum.
func (n *nodeState) RefuseHeld() {
	d := &n.reachWaiters
	d.refusals.Add(1)
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, id := range d.ids {
		n.Timers.Set(id, timerDeadline, 0) // a read sees that it has time left, and waits on
	}
}

// SetStarting says whether this node is starting, and still finding out which nodes are up. While
// it is, partitions without a reachable replica count as Unknown. Their replicas may be starting
// too, and the fallbacks hold nothing yet.
func (n *nodeState) SetStarting(yes bool) {
	if n.starting.Swap(yes) != yes {
		n.reachChanged()
	}
}

// Starting returns the value of the last SetStarting.
func (n *nodeState) Starting() bool { return n.starting.Load() }

// Undecided reports whether a replica or the next fallback of a partition is Unknown, so that more
// nodes may be able to serve the partition than can be used now.
func (v *view) Undecided(p ring.Partition, mode op.Mode, local bool) bool {
	var c assignment
	usable, _, unknown := v.Survey(p)
	if unknown == 0 && mode == op.Sloppy {
		v.AssignFallbacks(p, v.Placements[p].Writers()&^usable, 0, &c, local)
	}
	return unknown != 0 || c.Undecided
}

// holdRoute holds a client's write for which route has found too few nodes. It returns false if no
// others may be up. It copies key and args.
func (c *writeCoordinator) holdRoute(r *op.Request, key []byte, args [][]byte, way route, gone, unknown, count uint64, err error) bool {
	// The reach of a node whose connection has just broken is about to change.
	mayChange := gone != way.refused || unknown != 0 || way.v.Undecided(way.partition, way.levels.Mode, way.levels.W.IsLocal())
	if time.Until(way.deadline) <= 0 || !mayChange {
		return false
	}
	// The write is on no path, so later writes wait for it. It has to wait for the one before it,
	// too.
	if r.After != nil && !r.After.Track.Follow(op.NoPath) {
		r.Out, r.Err = r.Out[:0], op.ErrBehind
		r.Owner.Complete(r)
		return true
	}
	r.After = nil
	r.Track.Take(op.NoPath)
	_, key, args = keep(nil, key, append([][]byte(nil), args...))
	left := time.Until(way.deadline)
	id, ok := c.node.Waiters.Park(ResumeFunc(func(why timer) {
		if why == timerDeadline {
			c.node.Refuse(r, op.ErrNoQuorum)
			return
		}
		if v := c.node.View(); v != way.v {
			way.v, way.partition, way.refused = v, v.Ring.PartitionOf(way.token), 0
		}
		way.now, way.anew = time.Now(), true
		c.route(r, key, args, way, err)
	}), sizeOf(key, args))
	if !ok {
		c.node.Refuse(r, op.ErrOverloaded)
		return true
	}
	c.node.Metrics.Held.Add(1)
	c.node.Timers.Set(id, timerDeadline, left)
	c.node.AwaitReach(id, count)
	return true
}

// AwaitReach enters the state awaiting-reach. The write holds its key, so that later writes of its client
// stay behind it.
func (w *writeOp) awaitReach() {
	w.Keep()
	c, count, left := w.c, w.c.node.ReachChanges(), time.Until(w.To.Deadline)
	err := w.rep.Choose()
	if w.undecided = err == errUndecided; err == nil {
		w.enter(writeApplying)
		return
	}
	if w.undecided {
		if id, ok := w.park(); ok {
			c.node.Metrics.Held.Add(1)
			c.node.Timers.Set(id, timerDeadline, left-left/8) // the refusal has to reach the client's node in time
			c.node.AwaitReach(id, count)
			return
		}
	}
	w.enter(w.end(op.ErrNoQuorum))
}

// errUndecided says that too few nodes can acknowledge a write, and that the reach of others is unknown.
var errUndecided = fmt.Errorf("%w: it is not known yet which nodes live", op.ErrNoQuorum)

// AwaitReach holds a write that was refused as given up, until it is routed again.
// It returns false if there is too little time, if the command was not copied, or if another write
// follows this one.
func (f *forwardOp) awaitReach(id uint64, m *wire.Message) bool {
	if m.Status != wire.Expired {
		return false
	}
	f.c.node.NotePeerPause()
	f.mu.Lock()
	defer f.mu.Unlock()
	// The soft primary has to answer once more before the deadline. Without that answer, the
	// outcome would be unknown.
	if !f.mayReroute(id) || time.Until(f.way.deadline) < 4*ringWait || f.req.Track.Leave() {
		return false
	}
	f.state, f.way.refused, f.way.unsure = forwardDelayed, 0, true
	f.c.node.Timers.Set(id, timerRing, ringWait)
	return true
}
