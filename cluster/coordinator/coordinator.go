package coordinator

import (
	"math/bits"
	"sync"
	"sync/atomic"
	"time"

	"kvstore/cluster/coordinator/hot"
	"kvstore/cluster/op"
	"kvstore/cluster/owner"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// Coordinator runs requests. All methods may be called concurrently.
type Coordinator struct {
	o        Options
	own      *owner.Table
	view     atomic.Pointer[view]
	defaults atomic.Pointer[op.Levels]
	prefixes atomic.Pointer[op.Prefixes] // the strict ones; nil for none
	// readTimeout and writeTimeout apply to requests without a timeout, in nanoseconds.
	readTimeout, writeTimeout atomic.Int64
	pending                   pending
	timers                    *timers
	queues                    queues
	gatherer                  gatherer
	slowDisk                  atomic.Bool  // this node's disk is slow
	strained                  atomic.Bool  // this node is short of processor time
	behind                    atomic.Bool  // other nodes owe this one hints
	recordRepairs             atomic.Int64 // damaged records being replaced; at most maxRecordRepairs
	refused                   atomic.Int64 // when this node's store last refused a write, in Unix nanoseconds
	diskRefuses               atomic.Bool  // the store refused the last write
	hot                       *hot.Tracker // the keys that this node's clients request most
	Metrics                   Metrics

	mu    sync.Mutex
	peers map[ring.NodeID]*peer // guarded by mu

	incarnations incarnations
	reachWaiters reachWaiters
	changes      changes
	starting     atomic.Bool  // see SetStarting
	handedOver   atomic.Int64 // the Uptime of noteHandover
	beats        atomic.Int64 // calls of Heartbeat
	txns         txns
	journals     journals
	queries      queries
	gaps         gaps
	peerPaused   atomic.Int64 // the Uptime of the last notePeerPause
	lingering    sync.Map     // has the keyName of each timer of runner.reportEnd
	syncer       syncer
	created      time.Time

	writes, aloneWrites, reads, forwards, merges, answers, messages sync.Pool
}

// New returns a coordinator without a ring. It refuses every request until SetRing.
func New(o Options) *Coordinator {
	o.setDefaults()
	c := &Coordinator{o: o, created: time.Now(), peers: make(map[ring.NodeID]*peer), hot: hot.New(uint64(o.Self), o.HotReads)}
	c.own = owner.New(owner.Options{Self: o.Self, Leads: o.LeadsDue != nil, Terms: o.Terms})
	c.queries.running, c.queries.replies = make(chan struct{}, runningQueries), make(map[uint64]*reply)
	c.defaults.Store(&o.Defaults)
	c.SetTimeouts(o.ReadTimeout, o.WriteTimeout)
	c.timers = newTimers(c.wake, c.pending.dropEnded, o.EndTurn, o.Stopped)
	c.writes.New = func() any { return newWriteOp(c) }
	c.aloneWrites.New = func() any { return &aloneWrite{c: c} }
	c.reads.New = func() any { return &readOp{c: c} }
	c.forwards.New = func() any { return newForwardOp(c) }
	c.merges.New = func() any { return &mergeTask{c: c} }
	c.answers.New = func() any { return &answerTask{c: c} }
	c.messages.New = func() any { return new(wire.Message) }
	c.gatherer.pool.New = func() any { return newGathering(c) }
	c.txns.init(c)
	c.journals.init()
	c.gaps.waiting = make(map[keyName][]*mergeTask)
	c.syncer.batches.New = func() any { return &syncBatch{c: c, mem: []byte{}} } // an empty argument is not nil
	c.syncer.gate.send, c.syncer.bypasses.count = c.sendSync, uint64(c.created.UnixNano())
	if o.Replica != nil {
		o.Replica.OnBypass(c.storeBypass)
		o.Replica.OnStrict(c.storedStrict)
		o.Replica.OnLost(c.lostRecord)
	}
	return c
}

// Close ends all waiting requests with ErrTimeout. A later request that would have to wait is
// refused.
func (c *Coordinator) Close() {
	defer c.txns.close()
	c.timers.close()
	c.pending.close()
	c.RunGathered()
	c.SendSyncs()
	ids, ws := c.pending.all()
	for i, w := range ws {
		w.wake(ids[i], timerDeadline)
	}
}

// SetDefaults changes the levels that apply where a request sets none.
func (c *Coordinator) SetDefaults(l op.Levels) { c.defaults.Store(&l) }

// SetSlowDisk says whether this node's disk is slow. While it is, other replicas are preferred as
// soft primaries. Reads are hedged as usual.
func (c *Coordinator) SetSlowDisk(yes bool) { c.setAvoided(&c.slowDisk, yes) }

// SlowDisk returns the value of the last SetSlowDisk.
func (c *Coordinator) SlowDisk() bool { return c.slowDisk.Load() }

// SetStrained says whether this node gets too little processor time. While it does, other replicas
// are preferred as soft primaries, and reads are not hedged.
func (c *Coordinator) SetStrained(yes bool) { c.setAvoided(&c.strained, yes) }

// Strained returns the value of the last SetStrained.
func (c *Coordinator) Strained() bool { return c.strained.Load() }

// SetBehind says whether other nodes owe this one hints. While they do, other replicas are preferred as
// soft primaries.
func (c *Coordinator) SetBehind(yes bool) { c.setAvoided(&c.behind, yes) }

// SetTimeouts changes the timeouts of requests that set none.
func (c *Coordinator) SetTimeouts(read, write time.Duration) {
	c.readTimeout.Store(int64(read))
	c.writeTimeout.Store(int64(write))
}

// Defaults returns the levels that apply where a request sets none.
func (c *Coordinator) Defaults() op.Levels { return *c.defaults.Load() }

// SetRing replaces the ring. Partitions whose replicas have changed become unsettled. If settled is
// true, this node cannot have missed a write. All partitions become settled then, except those with
// a replica that is avoided.
//
// When SetRing returns, every write that this node has acknowledged by an older ring is stored, so
// a snapshot taken now contains it. Later writes are counted by r or refused. Only one goroutine
// may call SetRing at a time.
func (c *Coordinator) SetRing(r *ring.Ring, settled bool) {
	c.noteHandover()
	c.drainBranches(r)
	if c.o.Terms != nil {
		c.o.Terms.SetRing(r, !c.o.Replica.HoldsData())
	}
	c.mu.Lock()
	v := newView(r, c.o.Self, &c.starting, c.peerLocked)
	before := c.view.Load()
	if before != nil {
		v.serial, v.leaving = before.serial+1, before.leaving
	}
	if v.compareWith(before); before == nil {
		c.loadPending(v)
	}
	c.prepareBypasses(v)
	c.bypassChanged(before, v)
	for _, p := range c.o.Retired {
		if int(p) < len(v.states) {
			v.states[p].retired.Store(true)
		}
	}
	due := c.own.Step(time.Now(), owner.Event{Kind: owner.Ring, Layout: v.layout()}).Due // all requests are woken below
	c.view.Store(v)
	c.mu.Unlock()
	if !due.IsZero() {
		c.o.LeadsDue()
	}
	c.o.Replica.Exclusively(func() {})
	c.bypassChanged(before, v) // again, for what was stored by the old view meanwhile
	if settled {
		for p := range ring.Partition(r.Q) {
			c.Settle(p, c.Disturbances(p))
		}
	}
	ids, ws := c.pending.all()
	for i, w := range ws {
		w.wake(ids[i], timerRing)
	}
	c.o.EndTurn()
}

// Unserved returns the number of partitions that cannot take a write at the default level: too few
// of their replicas and fallbacks can be reached.
func (c *Coordinator) Unserved() (n int) {
	v := c.view.Load()
	if v == nil {
		return 0
	}
	l := c.Defaults()
	for p := range v.placements {
		t, possible := newWriteTally(l.W, &v.placements[p])
		usable, _, unknown := v.survey(ring.Partition(p))
		if t.bad = v.placements[p].writers() &^ usable; t.bad != 0 && l.Mode == op.Sloppy {
			t.bad &^= v.assignFallbacks(ring.Partition(p), t.bad, unknown, new(assignment), l.W.IsLocal())
		}
		if !possible || t.hopeless() {
			n++
		}
	}
	return n
}

// Waiting returns the number of requests that wait for other nodes.
func (c *Coordinator) Waiting() int { return c.pending.count() }

// Busy reports whether so many requests wait, for other nodes or for their keys, that further concurrent
// requests would not raise the throughput.
func (c *Coordinator) Busy() bool {
	return c.pending.busy.Load() || c.queues.waiting.Load() > busyAbove
}

// wake passes a timer on to the request that has set it, if that still waits.
func (c *Coordinator) wake(id uint64, why timer) {
	if w := c.pending.find(id); w != nil {
		w.wake(id, why)
	}
}

// Submit starts a request. It never blocks; see Completer.
func (c *Coordinator) Submit(r *op.Request) {
	v := c.view.Load()
	if v == nil || v.ring.EffectiveN() == 0 {
		c.refuse(r, op.ErrNotReady)
		return
	}
	if r.Effective = r.Levels; c.prefixes.Load() != nil {
		c.raiseForPrefixes(r)
	}
	if c.o.MayBeRemoved != nil && c.needsMembership(v, r) && c.o.MayBeRemoved() {
		c.refuse(r, errMayBeRemoved)
		return
	}
	if c.pending.late.Load() {
		c.refuse(r, op.ErrOverloaded)
		return
	}
	if r.Op.Write {
		r.Track.Begin()
		c.submitWrite(v, r)
	} else {
		c.submitRead(v, r)
	}
}

// crowded reports whether new writes must be refused here, because too many requests wait for other
// nodes or for the local disk.
func (c *Coordinator) crowded() bool { return c.o.Replica.Crowded() || c.pending.full.Load() }

// spares reports whether a client's write of a size may begin although the node is crowded.
func (c *Coordinator) spares(size int) bool {
	return !c.pending.full.Load() && c.o.Replica.Spares(size)
}

// refuse ends a request that has not begun.
func (c *Coordinator) refuse(r *op.Request, err error) {
	r.Out, r.Err = r.Out[:0], err
	c.Metrics.count(err)
	r.Track.End()
	r.Owner.Complete(r)
}

// levels returns the levels and the timeout that apply to a request.
func (c *Coordinator) levels(l op.Levels, write bool) (op.Levels, time.Duration) {
	l = l.Or(*c.defaults.Load())
	if l.Timeout == 0 {
		l.Timeout = time.Duration(c.readTimeout.Load())
		if write {
			l.Timeout = time.Duration(c.writeTimeout.Load())
		}
	}
	return l, l.Timeout
}

// Timeout returns the timeout that applies to a request.
func (c *Coordinator) Timeout(r *op.Request) time.Duration {
	_, timeout := c.levels(r.Levels, r.Op.Write)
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

// getMessage returns an empty message. One on the stack would escape to the heap, and one in each
// request would not be in the cache of the processor.
func (c *Coordinator) getMessage() *wire.Message { return c.messages.Get().(*wire.Message) }

func (c *Coordinator) putMessage(m *wire.Message) {
	*m = wire.Message{}
	c.messages.Put(m)
}

// send sets the epoch of a message, and its timestamp unless it has one, and sends it. An object that
// is not sent, or is so large that later messages overtake it, is a bypass.
func (c *Coordinator) send(to ring.NodeID, v *view, m *wire.Message) error {
	if m.Now == 0 {
		m.Now = int64(c.o.Clock.Last())
	}
	m.Epoch = v.epoch
	if m.Status == wire.WrongEpoch && m.Kind == wire.WriteReply && c.view.Load().leaving {
		m.Flags |= wire.Refuses
	}
	err := c.o.Transport.Send(to, m)
	if carriesObjects(m) && (err != nil || wire.Bound(m) > op.Large) {
		c.bypassedToken(m.Token)
	}
	if err != nil && c.sendError(err) == op.ErrOverloaded {
		c.answerBriefly(to, m)
	}
	return err
}
