package coordinator

import (
	"math/bits"
	"sync/atomic"
	"time"

	"kvstore/cluster/internal/invariant"
	"kvstore/cluster/op"
	"kvstore/cluster/owner"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// Coordinator runs requests: it passes each request, message and event to its layer. All methods may be called
// concurrently.
type Coordinator struct {
	node     *nodeState
	replicas *replicaCoordinator
	reads    *readCoordinator
	writes   *writeCoordinator
	txns     *txnCoordinator
	setsRing atomic.Bool // only where invariants are checked
}

// New returns a coordinator without a ring. It refuses every request until SetRing.
func New(o Options) *Coordinator {
	c := &Coordinator{node: newNodeState(o)}
	c.replicas = newReplicaCoordinator(c.node)
	c.reads = newReadCoordinator(c.node)
	c.writes = newWriteCoordinator(c.node, c.replicas, c.reads)
	c.txns = newTxnCoordinator(c.node, c.replicas, c.reads, c.writes)
	c.reads.Connect(c.writes, c.txns)
	c.writes.Connect(c.txns)
	return c
}

// State returns what all requests of the node share. Gossip, anti-entropy and the settings keep it current.
func (c *Coordinator) State() *nodeState { return c.node }

// Close ends all waiting requests with ErrTimeout. A later request that would have to wait is
// refused.
func (c *Coordinator) Close() {
	defer c.node.Tasks.Close()
	c.node.Timers.Close()
	c.node.Waiters.Close()
	c.RunBatches()
	c.SendSyncs()
	c.node.Waiters.WakeAll(timerDeadline)
}

// SetDefaults changes the levels that apply where a request sets none.
func (n *nodeState) SetDefaults(l op.Levels) { n.defaults.Store(&l) }

// SetSlowDisk says whether this node's disk is slow. While it is, other replicas are preferred as
// soft primaries. Reads are hedged as usual.
func (n *nodeState) SetSlowDisk(yes bool) { n.setAvoided(&n.slowDisk, yes) }

// SlowDisk returns the value of the last SetSlowDisk.
func (n *nodeState) SlowDisk() bool { return n.slowDisk.Load() }

// SetStrained says whether this node gets too little processor time. While it does, other replicas
// are preferred as soft primaries, and reads are not hedged.
func (n *nodeState) SetStrained(yes bool) { n.setAvoided(&n.strained, yes) }

// Strained returns the value of the last SetStrained.
func (n *nodeState) Strained() bool { return n.strained.Load() }

// SetBehind says whether other nodes owe this one hints. While they do, other replicas are preferred as
// soft primaries.
func (n *nodeState) SetBehind(yes bool) { n.setAvoided(&n.behind, yes) }

// SetTimeouts changes the timeouts of requests that set none.
func (n *nodeState) SetTimeouts(read, write time.Duration) {
	n.readTimeout.Store(int64(read))
	n.writeTimeout.Store(int64(write))
}

// Defaults returns the levels that apply where a request sets none.
func (n *nodeState) Defaults() op.Levels { return *n.defaults.Load() }

// SetRing replaces the ring. Partitions whose replicas have changed become unsettled. If settled is
// true, this node cannot have missed a write. All partitions become settled then, except those with
// a replica that is avoided.
//
// When SetRing returns, every write that this node has acknowledged by an older ring is stored, so
// a snapshot taken now contains it. Later writes are counted by r or refused. Only one goroutine
// may call SetRing at a time.
func (c *Coordinator) SetRing(r *ring.Ring, settled bool) {
	if invariant.Enabled {
		if c.setsRing.Swap(true) {
			panic("coordinator: two rings are set at the same time")
		}
		defer c.setsRing.Store(false)
	}
	c.node.NoteHandover()
	c.txns.DrainBranches(r)
	c.node.AdoptRing(r, settled)
}

// AdoptRing replaces the view, and wakes all requests; see coordinator.Coordinator.SetRing.
func (n *nodeState) AdoptRing(r *ring.Ring, settled bool) {
	if n.Options.Terms != nil {
		n.Options.Terms.SetRing(r, !n.Options.Replica.HoldsData())
	}
	n.mu.Lock()
	before := n.View()
	v := newView(before, r, n.Options.Self, &n.starting, n.peerLocked)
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
	due := n.Owner.Step(time.Now(), owner.Event{Kind: owner.Ring, Layout: v.Layout()}).Due // all requests are woken below
	n.view.Store(v)
	n.mu.Unlock()
	if !due.IsZero() {
		n.Options.LeadsDue()
	}
	n.Options.Replica.Exclusively(func() {})
	n.bypassChanged(before, v) // again, for what was stored by the old view meanwhile
	if settled {
		for p := range ring.Partition(r.Q) {
			n.Settle(p, n.Disturbances(p))
		}
	}
	n.Waiters.WakeAll(timerRing)
	n.Options.EndTurn()
}

// Unserved returns the number of partitions that cannot take a write at the default level: too few
// of their replicas and fallbacks can be reached.
func (n *nodeState) Unserved() (count int) {
	v := n.View()
	if v == nil {
		return 0
	}
	l := n.Defaults()
	for p := range v.Placements {
		t, possible := newWriteTally(l.W, &v.Placements[p])
		usable, _, unknown := v.Survey(ring.Partition(p))
		if t.Bad = v.Placements[p].Writers() &^ usable; t.Bad != 0 && l.Mode == op.Sloppy {
			t.Bad &^= v.AssignFallbacks(ring.Partition(p), t.Bad, unknown, new(assignment), l.W.IsLocal())
		}
		if !possible || t.Hopeless() {
			count++
		}
	}
	return count
}

// Waiting returns the number of requests that wait for other nodes.
func (n *nodeState) Waiting() int { return n.Waiters.Count() }

// Busy reports whether so many requests wait, for other nodes or for their keys, that further concurrent
// requests would not raise the throughput.
func (c *Coordinator) Busy() bool {
	queued, _ := c.writes.QueuedJobs()
	return c.node.Waiters.IsBusy() || queued > busyAbove
}

// Submit starts a request. It never blocks; see Completer.
func (c *Coordinator) Submit(r *op.Request) {
	v := c.node.View()
	if v == nil || v.Ring.EffectiveN() == 0 {
		c.node.Refuse(r, op.ErrNotReady)
		return
	}
	if r.Effective = r.Levels; c.node.HasStrictPrefixes() {
		c.raiseForPrefixes(r)
	}
	if c.node.Options.MayBeRemoved != nil && c.needsMembership(v, r) && c.node.Options.MayBeRemoved() {
		c.node.Refuse(r, errMayBeRemoved)
		return
	}
	if c.node.Waiters.IsLate() {
		c.node.Refuse(r, op.ErrOverloaded)
		return
	}
	if r.Op.Write {
		r.Track.Begin()
		c.writes.Submit(v, r)
	} else {
		c.reads.Submit(v, r)
	}
}

// IsCrowded reports whether new writes must be refused here, because too many requests wait for other
// nodes or for the local disk.
func (n *nodeState) IsCrowded() bool { return n.Options.Replica.Crowded() || n.Waiters.IsFull() }

// Spares reports whether a client's write of a size may begin although the node is crowded.
func (n *nodeState) Spares(size int) bool {
	return !n.Waiters.IsFull() && n.Options.Replica.Spares(size)
}

// Refuse ends a request that has not begun.
func (n *nodeState) Refuse(r *op.Request, err error) {
	r.Out, r.Err = r.Out[:0], err
	n.Metrics.Count(err)
	r.Track.End()
	r.Owner.Complete(r)
}

// LevelsAndTimeout returns the levels and the timeout that apply to a request.
func (n *nodeState) LevelsAndTimeout(l op.Levels, write bool) (op.Levels, time.Duration) {
	l = l.Or(*n.defaults.Load())
	if l.Timeout == 0 {
		l.Timeout = time.Duration(n.readTimeout.Load())
		if write {
			l.Timeout = n.WriteTimeout()
		}
	}
	return l, l.Timeout
}

// Timeout returns the timeout that applies to a request.
func (n *nodeState) Timeout(r *op.Request) time.Duration {
	_, timeout := n.LevelsAndTimeout(r.Levels, r.Op.Write)
	return timeout
}

// first returns the first position of prompt, or of usable if prompt is empty; -1 if both are.
func first(usable, prompt uint64) int {
	if prompt != 0 {
		return bits.TrailingZeros64(prompt)
	}
	if usable != 0 {
		return bits.TrailingZeros64(usable)
	}
	return -1
}

// GetMessage returns an empty message. One on the stack would escape to the heap, and one in each
// request would not be in the cache of the processor.
func (n *nodeState) GetMessage() *wire.Message { return n.messages.Get().(*wire.Message) }

func (n *nodeState) PutMessage(m *wire.Message) {
	*m = wire.Message{}
	n.messages.Put(m)
}

// Send sets the epoch of a message, and its timestamp unless it has one, and sends it. An object that
// is not sent, or is so large that later messages overtake it, is a bypass.
func (n *nodeState) Send(to ring.NodeID, v *view, m *wire.Message) error {
	if m.Now == 0 {
		m.Now = int64(n.Options.Clock.Last())
	}
	m.Epoch = v.Epoch
	if m.Status == wire.WrongEpoch && m.Kind == wire.WriteReply && n.View().Leaving {
		m.Flags |= wire.Refuses
	}
	err := n.Options.Transport.Send(to, m)
	if carriesObjects(m) && (err != nil || wire.Bound(m) > op.Large) {
		n.NoteBypassOf(m.Token)
	}
	if err != nil && n.SendError(err) == op.ErrOverloaded {
		n.answerBriefly(to, m)
	}
	return err
}
