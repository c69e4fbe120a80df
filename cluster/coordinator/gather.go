package coordinator

import (
	"sync"
	"sync/atomic"
	"time"

	"kvstore/cluster/internal/invariant"
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
)

// gatherer lets the writes of a hot key wait in its queue until the turn ends. They then run as a
// gathering. A key is hot if it is written repeatedly, so other keys pay only for a look at recent.
type gatherer struct {
	// recent has a part of the token that was written last, for each class of tokens. Its low byte counts
	// the writes of that token that still run at once; see cool.
	recent [1024]atomic.Uint32
	open   atomic.Int32 // tokens in due and in running
	pool   sync.Pool    // *gathering

	mu  sync.Mutex
	due []ring.Token // guarded by mu: their queues wait for the end of a turn

	// run is held while queues run, so a turn ends only after all writes that were gathered before.
	// A client could otherwise pop a job, and miss the data that its producer had sent before it.
	run     sync.Mutex
	running []ring.Token // guarded by run
	again   atomic.Bool  // a goroutine could not get run, so its holder has to look at due once more
}

const (
	// maxGathered bounds a gathering, which holds its key's lock, to a fraction of a millisecond.
	maxGathered = 128
	// maxGatheredWrite bounds the size of a gathered write. A larger one costs more than it could share.
	maxGatheredWrite = 8 << 10
	// coolFor is how many writes of a key run at once after one has waited in vain.
	coolFor = 32
)

func (g *gatherer) slot(t ring.Token) (slot *atomic.Uint32, tag uint32) {
	return &g.recent[uint64(t)%uint64(len(g.recent))], uint32(t>>10) << 8
}

// note notes a write. repeats says that its key was written lately, and waits that it should be gathered.
func (g *gatherer) note(t ring.Token) (repeats, waits bool) {
	slot, tag := g.slot(t)
	switch last := slot.Load(); {
	case last == tag:
		return true, true
	case last&^0xff == tag:
		slot.Store(last - 1)
		return true, false
	}
	slot.Store(tag)
	return false, false
}

// cool lets the next writes of a key run at once. A lone client gains nothing by waiting.
func (g *gatherer) cool(t ring.Token) {
	slot, tag := g.slot(t)
	slot.Store(tag | coolFor)
}

// runAtEndOfTurn has the queue of a key run by the next RunGathered.
func (c *Coordinator) runAtEndOfTurn(t ring.Token) {
	if invariant.Enabled && c.o.GatherFor > 0 {
		c.runAfterDelay(t)
		return
	}
	g := &c.gatherer
	g.mu.Lock()
	defer g.mu.Unlock()
	g.due = append(g.due, t)
	g.open.Add(1)
}

// runAfterDelay serves Options.GatherFor.
func (c *Coordinator) runAfterDelay(t ring.Token) {
	time.AfterFunc(c.o.GatherFor, func() {
		if c.o.Stopped() && c.txns.ctx.Err() == nil {
			c.runAfterDelay(t)
		} else if !c.spawn(0, func() { c.endTurnOf(t) }) {
			c.endTurnOf(t)
		}
	})
}

// RunGathered runs the writes that wait for the end of the turn, and waits for those that other goroutines
// run. It has to be called before the commit of a turn with replies, and never from a Completer.
func (c *Coordinator) RunGathered() {
	if g := &c.gatherer; g.open.Load() != 0 {
		g.run.Lock()
		if c.runDue(); g.again.Load() {
			c.TryRunGathered()
		}
	}
}

// TryRunGathered is RunGathered for all other turns. It leaves the writes to a goroutine that runs some
// already, and then returns false.
func (c *Coordinator) TryRunGathered() (ran bool) {
	g := &c.gatherer
	if g.open.Load() == 0 {
		return false
	}
	for g.again.Store(true); g.again.Load() && g.run.TryLock(); ran = true {
		c.runDue()
	}
	return ran
}

// runDue runs the queues that are due. The caller holds gatherer.run; runDue unlocks it.
func (c *Coordinator) runDue() {
	g := &c.gatherer
	defer g.run.Unlock()
	g.again.Store(false)
	g.mu.Lock()
	g.due, g.running = g.running[:0], g.due
	g.mu.Unlock()
	for _, t := range g.running {
		c.endTurnOf(t)
	}
	g.open.Add(-int32(len(g.running)))
}

// gather adds a write that has just arrived to the queue of its key, if the key is hot. After true, another
// goroutine may be running the write.
func (c *Coordinator) gather(w *writeOp) bool {
	if !c.o.Gathers || w.isCheap() {
		return false
	}
	t, waits, length := w.key.Token, false, 0
	if w.repeats, waits = c.gatherer.note(t); !waits || !w.mayGather() || !c.usesOneKey(w) {
		return false
	}
	c.o.Replica.Unparked(t, func() { length = c.awaitTurn(w) })
	if length >= maxGathered {
		c.TryRunGathered()
	}
	return length > 0
}

// isCheap reports whether a write costs less than waiting does: it is of a string that is replicated nowhere.
func (w *writeOp) isCheap() bool { return w.isAlone() && !w.op.Elements && w.op != op.Transaction }

// mayGather reports whether a write may be part of a gathering.
func (w *writeOp) mayGather() bool {
	isPlain := w.role == forClient && w.refused == 0 && w.record == recordWhole
	isReady := !w.single && !w.undecided && w.v.local[w.part] >= 0
	return isPlain && isReady && w.Size() <= maxGatheredWrite
}

// usesOneKey reports whether a write declares no key but its own.
func (c *Coordinator) usesOneKey(w *writeOp) bool {
	if w.op != op.Transaction {
		return true
	}
	programs, only := c.txns.programs.Load(), true
	if programs == nil {
		return false
	}
	(*programs).Keys(w.args, func(db uint8, key []byte) { only = only && db == w.key.DB && string(key) == string(w.key.Name) })
	return only
}

// awaitTurn adds a write to the queue of its key, which it opens if there is none. It returns the length of
// the queue, or 0 if the write has not joined. The caller holds the key's lock.
func (c *Coordinator) awaitTurn(w *writeOp) (length int) {
	q, t := &c.queues, w.key.Token
	st := q.stripe(t)
	st.mu.Lock()
	defer st.mu.Unlock()
	k := st.keys[t]
	// A transaction has a claim for a long wait, and its sender gets pulses.
	waitsLong := k != nil && k.held && w.op == op.Transaction
	if waitsLong || !q.count(w) {
		return 0
	}
	if k == nil {
		k = q.openLocked(st, t)
		k.held = false
	}
	if !k.held && !k.awaitsTurn {
		k.awaitsTurn = true
		c.runAtEndOfTurn(t)
	}
	w.Keep()
	w.state, k.waiting = writeApplying, append(k.waiting, queued{write: w})
	return len(k.waiting)
}

// gatherUnconfirmed lets a gathering repeat a run without effect on a hot key. That confirms what it saw
// without holding the key. It returns false if the write has to read a quorum. The caller holds the key's lock.
func (w *writeOp) gatherUnconfirmed() bool {
	isFresh := w.repeats && !w.holds && w.seen == nil
	if !isFresh || !w.mayGather() || !w.isMajority() {
		return false
	}
	strict := w.strict
	w.c.own.Release(&w.grant)
	if w.strict = false; w.c.awaitTurn(w) == 0 {
		w.strict = strict
		return false
	}
	return true
}

func (r *replication) isMajority() bool { return r.levels.W.IsMajority(r.v.placements[r.part].n) }

// runsLike reports whether two writes of a queue can be in one gathering.
func (w *writeOp) runsLike(o *writeOp) bool {
	sameKey := w.key.DB == o.key.DB && string(w.key.Name) == string(o.key.Name)
	sameLevels := w.levels.W == o.levels.W && w.levels.Mode == o.levels.Mode && w.levels.Raised == o.levels.Raised
	sameNodes := w.v == o.v && (w.origin == o.origin || !w.levels.W.IsLocal())
	// A failure has different consequences for the three kinds; see gathering.
	sameKind := w.depends == o.depends && (w.op == op.Transaction) == (o.op == op.Transaction)
	sameTime := w.deadline.Sub(o.deadline).Abs() <= o.levels.Timeout/8
	sameQuorum := sameLevels && sameNodes && sameTime
	return sameKey && sameKind && sameQuorum
}
