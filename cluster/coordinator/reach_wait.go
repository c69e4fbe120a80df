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
func (c *Coordinator) ReachChanged() <-chan struct{} {
	d := &c.reachWaiters
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.next == nil {
		d.next = make(chan struct{})
	}
	return d.next
}

// awaitReach wakes a request with timerReach at the next change of reach. It does so at once if a
// change has happened since the caller read the value of changes, count.
func (c *Coordinator) awaitReach(id, count uint64) {
	d := &c.reachWaiters
	d.mu.Lock()
	late := d.changes.Load() != count
	if !late {
		d.ids = append(d.ids, id)
	}
	d.mu.Unlock()
	if late {
		c.timers.set(id, timerReach, 0)
	}
}

// reachChanged wakes the requests that wait for a change of reach. They run on the goroutine of the
// timers, because the caller may hold locks.
func (c *Coordinator) reachChanged() {
	d := &c.reachWaiters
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
		c.timers.set(id, timerReach, 0)
	}
}

// RefuseHeld ends the writes and transactions that wait for a change of reach, with ErrNoQuorum.
func (c *Coordinator) RefuseHeld() {
	d := &c.reachWaiters
	d.refusals.Add(1)
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, id := range d.ids {
		c.timers.set(id, timerDeadline, 0) // a read sees that it has time left, and waits on
	}
}

// SetStarting says whether this node is starting, and still finding out which nodes are up. While
// it is, partitions without a reachable replica count as Unknown. Their replicas may be starting
// too, and the fallbacks hold nothing yet.
func (c *Coordinator) SetStarting(yes bool) {
	if c.starting.Swap(yes) != yes {
		c.reachChanged()
	}
}

// Starting returns the value of the last SetStarting.
func (c *Coordinator) Starting() bool { return c.starting.Load() }

// undecided reports whether a replica or the next fallback of a partition is Unknown, so that more
// nodes may be able to serve the partition than can be used now.
func (v *view) undecided(p ring.Partition, mode op.Mode, local bool) bool {
	var c assignment
	usable, _, unknown := v.survey(p)
	if unknown == 0 && mode == op.Sloppy {
		v.assignFallbacks(p, v.placements[p].writers()&^usable, 0, &c, local)
	}
	return unknown != 0 || c.undecided
}

// heldWrite is a write that has not begun: too few nodes can take it, and others may be up.
type heldWrite struct {
	c     *Coordinator
	again func()      // decides again where the write runs
	end   func(error) // refuses the write

	mu sync.Mutex
	id uint64 // guarded by mu; 0 once the write goes on or has ended
}

// holdWrite holds a write of size bytes until the next change of reach. count is the value of
// reachWaiters.changes from before the write was decided. Exactly one of again and end is called,
// possibly before holdWrite returns.
func (c *Coordinator) holdWrite(count uint64, size int, deadline time.Time, again func(), end func(error)) {
	h := &heldWrite{c: c, again: again, end: end}
	h.mu.Lock()
	id, ok := c.pending.add(h, size)
	h.id = id
	h.mu.Unlock()
	if !ok {
		end(op.ErrOverloaded)
		return
	}
	c.Metrics.Held.Add(1)
	c.timers.set(id, timerDeadline, time.Until(deadline))
	c.awaitReach(id, count)
}

// receive implements waiter.
func (*heldWrite) receive(uint64, ring.NodeID, *wire.Message) {}

// lost implements waiter.
func (*heldWrite) lost(uint64, ring.NodeID) {}

// wake implements waiter.
func (h *heldWrite) wake(id uint64, why timer) {
	h.mu.Lock()
	if h.id != id {
		h.mu.Unlock()
		return
	}
	h.c.pending.remove(id)
	h.id = 0
	h.mu.Unlock()
	if why == timerDeadline {
		h.end(op.ErrNoQuorum)
		return
	}
	h.again()
}

// holdRoute holds a client's write for which route has found too few nodes. It returns false if no
// others may be up. It copies key and args.
func (c *Coordinator) holdRoute(r *op.Request, key []byte, args [][]byte, way route, gone, unknown, count uint64, err error) bool {
	// The reach of a node whose connection has just broken is about to change.
	mayChange := gone != way.refused || unknown != 0 || way.v.undecided(way.part, way.levels.Mode, way.levels.W.IsLocal())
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
	c.holdWrite(count, sizeOf(key, args), way.deadline, func() {
		if v := c.view.Load(); v != way.v {
			way.v, way.part, way.refused = v, v.ring.PartitionOf(way.token), 0
		}
		way.now, way.anew = time.Now(), true
		c.route(r, key, args, way, err)
	}, func(err error) { c.refuse(r, err) })
	return true
}

// awaitReach enters the state awaiting-reach. The write holds its key, so that later writes of its client
// stay behind it.
func (w *writeOp) awaitReach() {
	w.Keep()
	c, count, left := w.c, w.c.reachWaiters.changes.Load(), time.Until(w.deadline)
	err := w.choose()
	if w.undecided = err == errUndecided; err == nil {
		w.enter(writeApplying)
		return
	}
	if w.undecided {
		if id, ok := w.park(); ok {
			c.Metrics.Held.Add(1)
			c.timers.set(id, timerDeadline, left-left/8) // the refusal has to reach the client's node in time
			c.awaitReach(id, count)
			return
		}
	}
	w.enter(w.end(op.ErrNoQuorum))
}

// errUndecided says that too few nodes can acknowledge a write, and that the reach of others is unknown.
var errUndecided = fmt.Errorf("%w: it is not known yet which nodes live", op.ErrNoQuorum)

// awaitReach holds a write that was refused as given up, until it is routed again.
// It returns false if there is too little time, if the command was not copied, or if another write
// follows this one.
func (f *forwardOp) awaitReach(id uint64, m *wire.Message) bool {
	if m.Status != wire.Expired {
		return false
	}
	f.c.notePeerPause()
	f.mu.Lock()
	defer f.mu.Unlock()
	// The soft primary has to answer once more before the deadline. Without that answer, the
	// outcome would be unknown.
	if !f.mayReroute(id) || time.Until(f.way.deadline) < 4*ringWait || f.req.Track.Leave() {
		return false
	}
	f.state, f.way.refused, f.way.unsure = forwardDelayed, 0, true
	f.c.timers.set(id, timerRing, ringWait)
	return true
}
