package coordinator

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
)

// txns is what the transactions of a node share.
type txns struct {
	programs  atomic.Pointer[op.Programs]
	ctx       context.Context // ends with the coordinator
	stop      context.CancelFunc
	wg        sync.WaitGroup
	pool      sync.Pool  // *txn
	merges    sync.Pool  // *groupMerge
	snapshots sync.Pool  // *snapshotRun
	claiming  sync.Mutex // held while a claim joins the queues of its keys

	copies atomic.Int64 // working copies under claims
	open   atomic.Int64 // transactions on goroutines, and branches of other nodes

	mu      sync.Mutex
	running int                  // guarded by mu: goroutines
	bytes   int                  // guarded by mu: of their arguments
	served  map[branchID]*served // guarded by mu
}

const (
	// maxTxnGoroutines bounds the transactions, branches and merges that wait at a node.
	maxTxnGoroutines = 16384
	// maxCopies bounds the working copies of all transactions at a node. Each takes about a kilobyte.
	maxCopies = op.MaxTxnKeys + 4*maxTxnGoroutines
	// maxInlineSteps bounds the work of a transaction on an event loop to about a millisecond.
	maxInlineSteps = 1024
)

func (s *txns) init(c *Coordinator) {
	s.ctx, s.stop = context.WithCancel(context.Background())
	s.served = make(map[branchID]*served)
	s.pool.New = func() any { return &txn{c: c, local: newBranch(c)} }
	s.snapshots.New = func() any { return &snapshotRun{c: c, group: c.o.Replica.NewGroup()} }
	s.merges.New = func() any { return &groupMerge{c: c, group: c.o.Replica.NewGroup()} }
}

// close ends all goroutines, and waits for them.
func (s *txns) close() {
	s.mu.Lock()
	s.stop()
	s.mu.Unlock()
	s.wg.Wait()
}

// spawn runs fn, which holds size bytes, on a new goroutine and ends its turn. It returns false if too
// many run, and after Close.
func (c *Coordinator) spawn(size int, fn func()) bool {
	s := &c.txns
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.running >= maxTxnGoroutines || s.bytes >= maxTxnLoaded || s.ctx.Err() != nil {
		return false
	}
	s.running, s.bytes = s.running+1, s.bytes+size
	s.wg.Go(func() {
		fn()
		c.o.EndTurn()
		s.mu.Lock()
		defer s.mu.Unlock()
		s.running, s.bytes = s.running-1, s.bytes-size
	})
	return true
}

// txn is a transaction at the node that runs its program. It implements Tx.
type txn struct {
	c        *Coordinator
	w        *writeOp // the request: has the program, and takes the reply to the client
	routed   bool     // this node was chosen as the soft primary of w.part
	programs op.Programs
	local    *branch
	slow     *detached // nil while the transaction runs on the goroutine that has submitted it

	// Of the present run:
	err       error // why it is void
	steps     int
	discarded bool
	after     []func()
	rest      uint64 // the number of the ticket that Continue has returned, or 0
}

// submitKeyless begins a transaction that declares no key.
func (c *Coordinator) submitKeyless(v *view, r *op.Request) {
	levels, timeout := c.levels(r.Effective, true)
	w, now := c.getWrite(v, replica.Key{}, r.Op, r.Args, levels), time.Now()
	w.req, w.kept, w.began, w.deadline = r, r.Lasting, now, now.Add(timeout)
	r.Submitted = c.sinceCreated(now)
	w.sending = sendingBy(r)
	r.Track.Pin()
	c.noticePause(now)
	w.transact(false)
}

// transact runs the program in the write's arguments. It first tries to do so at once, under the locks
// of the keys.
func (w *writeOp) transact(routed bool) {
	c, inQueue := w.c, w.holds
	w.holds = false
	programs := c.txns.programs.Load()
	if programs == nil {
		w.enter(w.turnedAway())
		return
	}
	c.Metrics.Transactions.Add(1)
	t := c.txns.pool.Get().(*txn)
	t.w, t.routed, t.programs = w, routed, *programs
	if w.Size() > op.Large || c.o.Replica.Pressed() {
		t.detach()
		return
	}
	if t.isLinedUp() && t.lineUp() {
		return
	}
	if t.runLocked(inQueue); t.local.metQueue {
		if t.local.end(); c.TryRunGathered() {
			t.runLocked(inQueue)
		}
	}
	if t.err != nil || t.discarded {
		t.local.end()
		if t.err == errDetach && t.isHeldUp() && t.lineUp() {
			return
		}
		t.committed(t.err)
		return
	}
	if t.local.phase == voted {
		w.Keep() // it runs again if it is aborted
		t.local.commitAlone(t)
		return
	}
	if !t.local.wrote && len(w.v.peers) > 1 {
		w.Keep() // it runs again if what it has read is not confirmed
	}
	t.local.replicate(t.shortcut(), t)
}

// isHeldUp reports whether a run on several keys has found one of them in use.
func (t *txn) isHeldUp() bool {
	return t.local.metJournal || t.local.metQueue && !t.c.usesOneKey(t.w)
}

// runLocked runs the program under the locks of its keys, and stores its effects.
func (t *txn) runLocked(inQueue bool) {
	t.reset(t.w.v, t.w.began, 0)
	t.local.inQueue = inQueue
	switch t.run(); {
	case t.err != nil:
	case t.belongsElsewhere():
		t.err = errMoved
	case !t.discarded && t.local.needsJournal():
		t.err = t.voteLocked()
	case !t.discarded && !t.local.commitsInOrder():
		t.err = t.local.store(t.w.deadline, false)
	case t.local.hasStrict():
		t.err = errDetach // to confirm what a discarded run has read, or to commit twice
	}
}

// reset prepares a run. Its claims last for lease; with 0 it takes locks instead.
func (t *txn) reset(v *view, now time.Time, lease time.Duration) {
	t.dropRest()
	t.err, t.steps, t.discarded, t.after = nil, 0, false, nil
	t.local.begin(v, t.w.levels, t.client(), now, lease)
	t.local.txn, t.local.sending = t, t.w.sending
}

// client returns the node to which the client is connected.
func (t *txn) client() ring.NodeID {
	if t.w.req != nil {
		return t.c.o.Self
	}
	return t.w.origin
}

// run runs the program once.
func (t *txn) run() { t.w.call.Out = t.programs.Run(t, t.w.levels, t.w.args, t.w.call.Out[:0]) }

// shortcut returns the request if the node that has forwarded it may answer its client as soon as it
// has stored the effects, else nil. That is so if they all belong to the request's partition.
func (t *txn) shortcut() *writeOp {
	w, parts := t.w, t.local.parts
	staysHome := len(parts) == 1 && parts[0].part == w.part && parts[0].v == w.v
	replyCanTravel := len(t.after) == 0 && len(w.call.Out) <= op.Large
	if w.originPos < 0 || !staysHome || !replyCanTravel {
		return nil
	}
	return w
}

// committed implements committer for a transaction that is not detached.
func (t *txn) committed(err error) {
	if isVoid(err) || !t.routed && mayGoOn(err) {
		t.detach()
		return
	}
	t.finish(err)
}

// isVoid reports whether an error says that a run has stored nothing, and that another one may succeed.
func isVoid(err error) bool {
	return slices.Contains([]error{errDetach, errConflict, errRefused, errMoved, errUndecided}, err)
}

// finish answers the request.
func (t *txn) finish(err error) {
	if err == nil && !t.discarded {
		for _, fn := range t.after {
			fn()
		}
	}
	if err != nil {
		t.dropRest()
	}
	w := t.w
	if t.w, t.slow, t.after, t.rest = nil, nil, nil, 0; !t.local.large {
		t.c.txns.pool.Put(t)
	}
	w.enter(w.end(err))
}

// belongsElsewhere reports whether the request came to this node as a soft primary, and has to go to another.
func (t *txn) belongsElsewhere() bool { return t.routed && t.w.belongsElsewhere() }

// isHome reports whether the request came to this node as the soft primary of a partition.
func (t *txn) isHome(part ring.Partition) bool { return t.routed && part == t.w.part }

// primaryOf returns the soft primary of a partition.
func (t *txn) primaryOf(part ring.Partition) (ring.NodeID, error) {
	v := t.local.v
	if t.isHome(part) {
		return v.self, nil
	}
	usable, prompt, unknown := v.survey(part)
	if t.slow != nil {
		for _, id := range t.slow.refusing {
			if pos := v.replicaPosition(part, id); pos >= 0 {
				usable &^= 1 << uint(pos)
			}
		}
	}
	member, _ := t.c.primary(v, &route{part: part, levels: t.w.levels}, usable, prompt&usable&v.placements[part].all(), unknown, 0)
	switch {
	case member >= 0:
		return v.ring.Members[v.memberAt(part, member)].ID, nil
	case unknown != 0:
		return 0, errUndecided
	}
	return 0, op.ErrNoQuorum
}

// Do implements Tx.
func (t *txn) Do(steps []op.Step) error {
	t.steps += len(steps)
	switch {
	case t.err != nil || len(steps) == 0:
	case t.slow != nil:
		t.err = t.slow.do(steps)
	case t.steps > maxInlineSteps:
		t.err = errDetach
	default:
		t.err = t.local.runLocked(steps)
	}
	return t.err
}

// Detached implements Tx.
func (t *txn) Detached() bool { return t.slow != nil }

// Detach implements Tx.
func (t *txn) Detach() error {
	if t.err == nil && t.slow == nil {
		t.err = errDetach
	}
	return t.err
}

// Discard implements Tx.
func (t *txn) Discard() { t.discarded = true }

// CommitLast implements Tx.
func (t *txn) CommitLast(db uint8, key []byte) {
	b := t.local
	b.moves, b.source = true, ring.TokenOf(db, key)
	if d := t.slow; d != nil && t.err == nil && !d.isStrict {
		if t.err = d.probeAll(); t.err != nil {
			return
		}
		d.last, t.err = d.primaryOf(b.v.ring.PartitionOf(b.source))
	}
}

// AfterCommit implements Tx.
func (t *txn) AfterCommit(fn func()) { t.after = append(t.after, fn) }

// Continue implements Tx.
func (t *txn) Continue(rest op.Pages) (op.Ticket, error) {
	if t.rest = t.c.queries.park(0, &reply{pages: rest}); t.rest == 0 {
		return op.Ticket{}, op.ErrOverloaded
	}
	return op.Ticket{Node: t.c.o.Self, Number: t.rest}, nil
}

// dropRest drops the rest of the reply of a run that does not count.
func (t *txn) dropRest() {
	if t.rest != 0 {
		t.c.queries.take(t.rest).close()
		t.rest = 0
	}
}

// Context implements Tx.
func (t *txn) Context() context.Context { return t.c.txns.ctx }
