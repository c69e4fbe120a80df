package writes

import (
	"sync"
	"sync/atomic"
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/op"
	"kvstore/cluster/owner"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/storage/invariant"
)

// queues keeps the writes of a key in the order in which they have reached its soft primary.
//
// Most writes run once under the key's lock, which orders them. Some have to ask other nodes and run
// again, because they
//
//   - need the partition's lead,
//   - have to read a quorum first,
//   - had no effect, and have to confirm the value that they saw, or
//   - have found a damaged record.
//
// Such a write holds the key: it opens a queue, and later writes wait there until it has run for
// the last time. Then they run in order, until one of them holds the key again.
//
// A queue is opened, joined and looked up under the key's lock, so no write bypasses it. Objects of
// other nodes do not wait, because the write that holds the key may need them.
//
// The waiting writes share the quorum that the holder has read; see queues.share. So if many
// clients write to a key at the same time, one read of a quorum serves all writes that came before
// it.
//
// The queue of a hot key also waits for the end of the turn (batcher). Waiting writes run together where they
// can (txn.writeBatch).
type queues struct {
	open      atomic.Int64 // keys that have a queue
	waiting   atomic.Int64 // writes in all queues
	bytes     atomic.Int64 // of their keys and arguments
	delegated atomic.Int64 // writes that run at another node
	stripes   [queueStripes]queueStripe
}

const (
	queueStripes = 64
	// alwaysQueued writes may wait, whatever their size. More have the bounds of requests that wait for
	// other nodes: while a lead moves, all SETs of its keys wait here instead of there.
	alwaysQueued = 16384
)

type queueStripe struct {
	mu   sync.Mutex
	keys map[ring.Token]*keyQueue // guarded by mu
	_    [48]byte                 // pads the stripe to a cache line
}

// keyQueue is the queue of a key. Keys with the same token share one.
type keyQueue struct {
	held        bool        // a write holds the key
	isDelegated bool        // that write runs at another node
	awaitsTurn  bool        // no write runs before the end of a turn
	running     bool        // a call of release runs the waiting writes
	waiting     []Queued    // in order of arrival
	beforeRead  int         // how many of waiting came before the holder began to read a quorum
	covered     int         // how many of waiting need no read of their own
	levels      op.Levels   // of the write that has read the quorum
	grant       owner.Grant // under which it has read
	agreed      *vclock.Object

	holder     *Claim    // that holds the key, if a claim does
	claimEnded time.Time // when the last one has released it
	watched    bool      // see watchLocked

	expiringUntil time.Time // see noteExpiring
}

// Queued waits in the queue of a key: a job, or the claim of a transaction.
type Queued struct {
	Job   *Job // nil for a claim
	claim *Claim
}

// IsHeld reports whether a write or a claim holds a key. The caller holds the key's lock.
func (c *Coordinator) IsHeld(t ring.Token) bool {
	q := &c.queues
	if q.open.Load() == 0 {
		return false
	}
	st := q.stripe(t)
	st.mu.Lock()
	defer st.mu.Unlock()
	return st.keys[t] != nil
}

// HoldsKeys reports whether any write or claim holds a key. It then waits for other nodes, mostly.
func (c *Coordinator) HoldsKeys() bool { return c.queues.open.Load() > 0 }

// QueuedJobs returns how many jobs wait for their keys, and the bytes of their keys and arguments.
func (c *Coordinator) QueuedJobs() (jobs, bytes int64) {
	return c.queues.waiting.Load(), c.queues.bytes.Load()
}

func (q *queues) stripe(t ring.Token) *queueStripe { return &q.stripes[uint64(t)%queueStripes] }

// join adds a write to the queue of its key and returns errQueued. It returns nil if there is no
// queue. The caller holds the key's lock.
func (q *queues) join(j *Job) error {
	st := q.stripe(j.To.Key.Token)
	st.mu.Lock()
	defer st.mu.Unlock()
	k := st.keys[j.To.Key.Token]
	if k == nil {
		return nil
	}
	if j.isStrictQuery() && k.isExpiring() {
		return errTurnedAway
	}
	if !q.count(j) {
		return op.ErrOverloaded
	}
	j.Keep()
	k.waiting = append(k.waiting, Queued{Job: j})
	j.c.watchLocked(k, j.To.Key.Token)
	return errQueued
}

// count notes that a write waits. It returns false if too many do.
func (q *queues) count(j *Job) bool {
	if n, bytes := q.waiting.Add(1), q.bytes.Add(int64(j.Size())); n > inflight.MaxRequests || n > alwaysQueued && bytes > inflight.MaxBytes {
		q.uncount(j)
		return false
	}
	return true
}

// uncount notes that writes do not wait any more.
func (q *queues) uncount(jobs ...*Job) {
	size := 0
	for _, j := range jobs {
		size += j.Size()
	}
	q.waiting.Add(-int64(len(jobs)))
	q.bytes.Add(-int64(size))
}

// hold makes later writes of the key wait until w releases it. The caller holds the key's lock.
func (q *queues) hold(w *writeOp) {
	if !w.holds && !w.nested {
		w.holds = q.tryOpen(w.To.Key.Token) // else this is a second run, which already has its place in the order
	}
}

// Hold makes later writes of a key wait until Release. It returns false if they wait already. The caller holds the
// key's lock.
func (c *Coordinator) Hold(t ring.Token) bool { return c.queues.tryOpen(t) }

// Release follows a Hold that has returned true. The caller holds no lock.
func (c *Coordinator) Release(t ring.Token) { c.release(t) }

// tryOpen opens the queue of a key, unless it has one.
func (q *queues) tryOpen(t ring.Token) bool {
	st := q.stripe(t)
	st.mu.Lock()
	defer st.mu.Unlock()
	if st.keys[t] != nil {
		return false
	}
	q.openLocked(st, t)
	return true
}

// openLocked opens the queue of a key that has none. The caller holds the stripe's mu.
func (q *queues) openLocked(st *queueStripe, t ring.Token) *keyQueue {
	if st.keys == nil {
		st.keys = make(map[ring.Token]*keyQueue)
	}
	k := &keyQueue{held: true}
	st.keys[t] = k
	q.open.Add(1)
	return k
}

// noteRead notes that the write that holds a key begins to read a quorum.
func (q *queues) noteRead(t ring.Token) {
	st := q.stripe(t)
	st.mu.Lock()
	defer st.mu.Unlock()
	k := st.keys[t]
	k.beforeRead = len(k.waiting)
}

// share lets the waiting writes use what the holder has read: agreed, which a quorum holds and
// which is part of the local copy now. Writes that came before the read began need no read of their
// own.
func (q *queues) share(w *writeOp, agreed *vclock.Object) {
	t := w.To.Key.Token
	st := q.stripe(t)
	st.mu.Lock()
	defer st.mu.Unlock()
	if k := st.keys[t]; len(k.waiting) > 0 && !w.To.DependsOnOrigin() && w.readsLikeWrite() {
		k.covered, k.levels, k.grant, k.agreed = k.beforeRead, op.Levels{R: w.leastRead(), W: w.To.Levels.W}, w.To.Grant.Copy(), agreed.Clone()
		if !w.To.Strict {
			k.grant.Tenure = nil
		}
	}
}

// release ends the hold of a key, and runs the waiting writes.
func (c *Coordinator) release(t ring.Token) {
	st := c.queues.stripe(t)
	st.mu.Lock()
	defer st.mu.Unlock()
	k := st.keys[t]
	if invariant.Enabled && !k.held {
		panic("writes: a key is released that nothing holds")
	}
	if k.holder != nil && len(k.waiting) > 0 {
		k.claimEnded = time.Now()
		k.writesFirst()
	}
	k.held, k.holder = false, nil
	c.runQueue(st, t)
}

// endTurnOf runs a queue that has waited for the end of a turn.
func (c *Coordinator) endTurnOf(t ring.Token) {
	st := c.queues.stripe(t)
	st.mu.Lock()
	defer st.mu.Unlock()
	st.keys[t].awaitsTurn = false
	c.runQueue(st, t)
}

// runQueue runs the waiting writes until one of them holds the key, or the queue waits for another turn. The
// caller holds the stripe's mu, which is unlocked while writes run.
func (c *Coordinator) runQueue(st *queueStripe, t ring.Token) {
	k := st.keys[t]
	if k.running {
		return // the loop below goes on
	}
	k.running = true
	for !k.held && !k.awaitsTurn {
		if len(k.waiting) == 0 {
			delete(st.keys, t)
			c.queues.open.Add(-1)
			return
		}
		switch first, waiting := k.waiting[0], k.waiting; {
		case first.claim != nil:
			k.pop(1)
			if first.claim.grant(t) {
				k.held, k.holder = true, first.claim
				c.watchLocked(k, t)
			}
		case c.node.Options.Batches && k.covered == 0 && first.Job.MayBatch():
			st.mu.Unlock()
			n := c.txns.RunBatch(waiting)
			st.mu.Lock()
			k.pop(n)
		default:
			j := k.next()
			c.queues.uncount(j)
			st.mu.Unlock()
			j.resume()
			st.mu.Lock()
		}
	}
	k.running = false
}

// resume runs a write whose turn in the queue has come.
func (j *Job) resume() {
	switch c := j.c; {
	case j.write != nil:
		c.node.Options.Replica.Do(j.write)
	case j.IsGivenUp():
		j.Finish(op.ErrContended)
	default:
		defer c.release(j.To.Key.Token)
		j.holds = false
		j.transact(Dequeued)
	}
}

// next makes the first waiting job the holder of the key. The caller holds the stripe's mu.
func (k *keyQueue) next() *Job {
	j := k.waiting[0].Job
	k.held, j.holds, j.Cmd.Began = true, true, time.Now()
	if w := j.write; w != nil && k.agreed != nil {
		if sameLevels := w.To.Levels.W == k.levels.W && w.leastRead() == k.levels.R; sameLevels && w.readsLikeWrite() {
			w.agreed, w.To.Grant, w.read = k.agreed, k.grant, k.covered > 0
		}
	}
	k.pop(1)
	return j
}

func (k *keyQueue) pop(n int) {
	clear(k.waiting[:n])
	k.waiting = k.waiting[n:]
	k.beforeRead, k.covered = max(k.beforeRead-n, 0), max(k.covered-n, 0)
}
