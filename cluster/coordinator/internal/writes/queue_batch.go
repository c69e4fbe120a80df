package writes

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/storage/invariant"
	"kvstore/storage/vary"
)

// batcher lets the writes of a hot key wait in its queue until the turn ends. They then run as a
// batch. A key is hot if it is written repeatedly, so other keys pay only for a look at recent.
type batcher struct {
	// recent has a part of the token that was written last, for each class of tokens. Its low byte counts
	// the writes of that token that still run at once; see cool.
	recent [1024]atomic.Uint32
	open   atomic.Int32 // tokens in due and in running

	mu  sync.Mutex
	due []ring.Token // guarded by mu: their queues wait for the end of a turn

	// The queues of different keys run at the same time, but a turn ends only after all writes that were batched
	// before. A client could otherwise pop a job, and miss the data that its producer had sent before it.
	begun   uint64    // guarded by mu: counts the tokens that were taken from due
	running []uint64  // guarded by mu: the numbers of those that have not ended, ascending
	again   bool      // guarded by mu: a turn has left due to the goroutines that run queues
	ended   sync.Cond // on mu
}

const (
	// MaxBatch bounds a batch, which holds its key's lock, to a fraction of a millisecond.
	MaxBatch = 128
	// maxBatchedWrite bounds the size of a batched write. A larger one costs more than it could share.
	maxBatchedWrite = 8 << 10
	// coolFor is how many writes of a key run at once after one has waited in vain.
	coolFor = 32
)

func (g *batcher) slot(t ring.Token) (slot *atomic.Uint32, tag uint32) {
	return &g.recent[uint64(t)%uint64(len(g.recent))], uint32(t>>10) << 8
}

// note notes a write. repeats says that its key was written lately, and waits that it should be batched.
func (g *batcher) note(t ring.Token) (repeats, waits bool) {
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
func (g *batcher) cool(t ring.Token) {
	slot, tag := g.slot(t)
	slot.Store(tag | coolFor)
}

// runAtEndOfTurn has the queue of a key run by the next RunBatches.
func (c *Coordinator) runAtEndOfTurn(t ring.Token) {
	if invariant.Enabled && c.node.Options.BatchFor > 0 {
		c.runAfterDelay(t)
		return
	}
	g := &c.batcher
	g.mu.Lock()
	defer g.mu.Unlock()
	g.due = append(g.due, t)
	g.open.Add(1)
}

// runAfterDelay serves Options.BatchFor.
func (c *Coordinator) runAfterDelay(t ring.Token) {
	time.AfterFunc(c.node.Options.BatchFor, func() {
		if c.node.Options.Stopped() && c.node.Tasks.Context().Err() == nil {
			c.runAfterDelay(t)
		} else if !c.node.Tasks.Go(0, func() { c.endTurnOf(t) }) {
			c.endTurnOf(t)
		}
	})
}

// RunBatches runs the writes that wait for the end of the turn, and waits for those that other goroutines
// run. It has to be called before the commit of a turn with replies, and never from a Completer.
func (c *Coordinator) RunBatches() {
	g := &c.batcher
	if g.open.Load() == 0 {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	c.runDue()
	for last := g.begun; len(g.running) > 0 && g.running[0] <= last; {
		g.ended.Wait()
	}
}

// TryRunBatches is RunBatches for all other turns. It leaves the writes to a goroutine that runs some
// already, and then returns false.
func (c *Coordinator) TryRunBatches() (ran bool) {
	g := &c.batcher
	if g.open.Load() == 0 {
		return false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.again = len(g.running) > 0; g.again {
		return false
	}
	c.runDue()
	return true
}

// runDue runs the queues that are due, unless other goroutines take them first. The caller holds batcher.mu,
// which is unlocked while a queue runs.
func (c *Coordinator) runDue() {
	g := &c.batcher
	for last := g.begun + uint64(len(g.due)); g.begun < last; {
		t, n := g.due[0], g.begun+1
		g.due, g.begun, g.running = slices.Delete(g.due, 0, 1), n, append(g.running, n)
		g.mu.Unlock()
		c.endTurnOf(t)
		g.mu.Lock()
		g.running = slices.DeleteFunc(g.running, func(m uint64) bool { return m == n })
		g.open.Add(-1)
		if g.ended.Broadcast(); g.again {
			g.again, last = false, g.begun+uint64(len(g.due))
		}
	}
}

// joinBatch adds a write that has just arrived to the queue of its key, if the key is hot. After true, another
// goroutine may be running the write.
func (c *Coordinator) joinBatch(j *Job) bool {
	if !c.node.Options.Batches || j.isCheap() {
		return false
	}
	t, waits, length := j.To.Key.Token, false, 0
	if j.repeats, waits = c.batcher.note(t); !waits || !j.MayBatch() || !j.UsesOneKey() {
		return false
	}
	c.node.Options.Replica.Unparked(t, func() { length = c.awaitTurn(j) })
	if length >= MaxBatch {
		c.batcher.mu.Lock()
		defer c.batcher.mu.Unlock()
		c.runDue()
	}
	return length > 0
}

// isCheap reports whether a write costs less than waiting does: it is of a string that is replicated nowhere.
func (j *Job) isCheap() bool {
	return j.To.IsAlone() && !j.Cmd.Op.Elements && j.Cmd.Op != op.Transaction
}

// MayBatch reports whether a write may be part of a batch.
func (j *Job) MayBatch() bool {
	isPlain := j.refused == 0 && !j.single
	isReady := !j.undecided && j.To.View.Local[j.To.Partition] >= 0
	return isPlain && isReady && j.Size() <= vary.BatchedWrite.Or(maxBatchedWrite)
}

// UsesOneKey reports whether a write declares no key but its own.
func (j *Job) UsesOneKey() bool {
	if j.Cmd.Op != op.Transaction {
		return true
	}
	programs, only := j.c.Programs(), true
	if programs == nil {
		return false
	}
	programs.Keys(j.Cmd.Args, func(db uint8, key []byte) { only = only && db == j.To.Key.DB && string(key) == string(j.To.Key.Name) })
	return only
}

// awaitTurn adds a write to the queue of its key, which it opens if there is none. It returns the length of
// the queue, or 0 if the write has not joined. The caller holds the key's lock.
func (c *Coordinator) awaitTurn(j *Job) (length int) {
	q, t := &c.queues, j.To.Key.Token
	st := q.stripe(t)
	st.mu.Lock()
	defer st.mu.Unlock()
	k := st.keys[t]
	// A transaction has a claim for a long wait, and its sender gets signs.
	waitsLong := k != nil && k.held && j.Cmd.Op == op.Transaction
	if waitsLong || !q.count(j) {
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
	j.Keep()
	if j.write != nil {
		j.write.state = writeApplying
	}
	k.waiting = append(k.waiting, Queued{Job: j})
	c.watchLocked(k, t)
	return len(k.waiting)
}

// batchUnconfirmed lets a batch repeat a run without effect on a hot key. That confirms what it saw
// without holding the key. It returns false if the write has to read a quorum. The caller holds the key's lock.
func (w *writeOp) batchUnconfirmed() bool {
	isFresh := w.repeats && !w.holds && w.seen == nil
	if !isFresh || !w.MayBatch() || !w.To.IsQuorum() {
		return false
	}
	strict := w.To.Strict
	w.c.node.Owner.Release(&w.To.Grant)
	if w.To.Strict = false; w.c.awaitTurn(&w.Job) == 0 {
		w.To.Strict = strict
		return false
	}
	return true
}

// FitsBatchOf reports whether a job can be in the batch that o begins. It is called for o itself first.
func (j *Job) FitsBatchOf(o *Job) bool {
	j.depends = j.Cmd.Op == op.Transaction || j.Cmd.Op.DependsOnValue(j.Cmd.Args)
	sameKey := j.To.Key.DB == o.To.Key.DB && string(j.To.Key.Name) == string(o.To.Key.Name)
	sameLevels := j.To.Levels.W == o.To.Levels.W && j.To.Levels.Mode == o.To.Levels.Mode && j.To.Levels.Raised == o.To.Levels.Raised
	sameNodes := j.To.View == o.To.View && (j.To.Origin == o.To.Origin || !j.To.DependsOnOrigin())
	// A failure has different consequences for the three kinds; see txn.txn.writeBatch.
	sameKind := j.depends == o.depends && (j.Cmd.Op == op.Transaction) == (o.Cmd.Op == op.Transaction)
	sameTime := j.To.Deadline.IsNear(&o.To.Deadline, o.To.Levels.Timeout)
	sameQuorum := sameLevels && sameNodes && sameTime
	return sameKey && sameKind && sameQuorum
}

// RunSingly keeps the job out of all later batches.
func (j *Job) RunSingly() { j.single = true }

// NoteBatch notes that jobs have left the queue of a key as one batch. It comes before any of them is finished.
func (c *Coordinator) NoteBatch(t ring.Token, jobs []*Job) {
	if len(jobs) > 1 {
		c.node.Metrics.Gathered.Add(uint64(len(jobs)))
	} else if c.node.Options.BatchFor == 0 {
		c.batcher.cool(t)
	}
	if len(jobs) > 0 && jobs[0].hasWaitedLong(time.Now()) {
		c.node.Progress.Moved()
	}
	c.queues.uncount(jobs...)
}
