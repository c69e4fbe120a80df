package reads

import (
	"sync"
	"time"

	"kvstore/cluster/coordinator/deadline"
	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/liveness"
	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/cluster/vclock"
	"kvstore/storage/invariant"
	"kvstore/storage/vary"
)

// readState says what a read at its coordinator waits for. The table in the package comment has the
// states and their transitions; readNext is its copy in code.
type readState uint8

const (
	readIdle          readState = iota // not in use
	readCollecting                     // waits for the answers of replicas, and for the local copy
	readAwaitingRing                   // a node that could answer works by another ring
	readAwaitingReach                  // too few nodes can answer, and others may be up
	readRepairing                      // has merged the answers and brings replicas up to date
	readDone                           // is answered
	readStates
)

// readNext has the states that can follow each state, as a set.
var readNext = [readStates]uint8{
	readIdle:          readUnderWay | 1<<readDone,
	readCollecting:    readUnderWay | 1<<readDone,
	readAwaitingRing:  readUnderWay | 1<<readDone,
	readAwaitingReach: readUnderWay | 1<<readDone,
	readRepairing:     readUnderWay | 1<<readDone,
	readDone:          1 << readIdle,
}

const readUnderWay = 1<<readCollecting | 1<<readAwaitingRing | 1<<readAwaitingReach | 1<<readRepairing

func (s readState) String() string {
	return [...]string{"idle", "collecting", "awaiting-ring", "awaiting-reach", "repairing", "done"}[s]
}

// Reader takes the outcome of a read that is part of something larger. o is valid during the call.
type Reader interface {
	ReadDone(o *vclock.Object, err error)
	// Need says which replicas of the partition have to be read, by a ring: a level that comes near it,
	// and the replicas.
	Need(v *quorum.View) (op.Level, quorum.Tally)
}

// readOp is a read at its coordinator.
//
// Every event is one step under mu: an answer, a lost connection, a timer, the local copy. The step
// decides which state follows, and what is to be done without the lock (readActions).
type readOp struct {
	c     *Coordinator
	mu    sync.Mutex
	id    uint64    // guarded by mu; 0 when it waits for nothing
	state readState // guarded by mu
	now   time.Time // guarded by mu: of the step, zero until it looks at the clock
	err   error     // the outcome, once done
	then  readActions

	readCommand
	readAnswers
	readRepair
	readPages
	readStrict
	readDoubts
	readOutline
	readDigests

	call    op.Run
	msg     wire.Message     // the message being sent; here, because it would escape to the heap
	result  *vclock.Object   // for next
	scratch *replica.Scratch // while the operation reads a collection
}

// readCommand is what is to be read, and for whom.
type readCommand struct {
	req       *op.Request // the client's request, or
	next      Reader      // what else the read is part of
	v         *quorum.View
	partition ring.Partition
	key       replica.Key
	args      [][]byte
	levels    op.Levels
	submitted time.Time
	began     time.Time // by the present ring
	since     time.Time // when it began to wait for answers
	deadline  deadline.Deadline
	kept      bool   // key and args are copies, in mem
	mem       []byte // reused
	saw       []byte // an object that is merged with the answers; empty for none
	others    bool   // the local copy is known to be damaged and is not asked
	legacy    syncLegacy
	rotation  rotation // of a hot key: which replica is asked

	takesOutrun bool // see read_outrun.go
}

// readAnswers are the answers of replicas. All of it is guarded by mu. Nodes are named by their position
// in the preference list; a fallback has that of the replica in whose place it answers.
type readAnswers struct {
	tally    quorum.Tally // which positions have answered
	fresh    quorum.Tally // as it was before any answer
	answered [quorum.MaxPositions]answer
	asked    uint64
	late     uint64            // positions that have a fallback only because their replicas are late
	isLate   bool              // it has waited for liveness.QuietAfter, or for its timeout
	overdue  bool              // the replicas that have not answered were given up
	unknown  uint64            // positions of which it was not known whether they can be used, when the nodes were chosen
	count    uint64            // of changes of reach, at that time
	assigned quorum.Assignment // which fallback serves which position
	local    int               // the position for which the local copy answers, -1 for none
	loading  bool              // a worker reads the local copy
	damaged  bool              // the local copy cannot be read
	outdated bool              // a node that could answer works by another ring
	failure  error             // the first answer that was an error
}

// readRepair is how far the replicas are brought up to date. All of it is guarded by mu.
type readRepair struct {
	merged   vclock.Object
	enc      []byte       // merged, encoded
	level    quorum.Tally // which positions hold it
	blocking bool         // repairs come before the answer
	relayed  uint64       // positions that get the repair by way of another replica
	spent    uint64       // positions that have answered and could not be repaired
	short    uint64       // positions whose replicas lack the memory to answer; no fallback knows better
}

// readActions are what a step leaves to be done without the lock.
type readActions struct {
	load  *localRead // reads the local copy from the disk
	merge *mergeTask // brings the local copy up to date

	hasAskedForRecord bool // in this step; see narrow
}

// answer is one replica's object, encoded; empty when it holds nothing.
type answer struct {
	object []byte
	digest uint64 // see readDigests.bare
}

// Submit begins a client's read.
func (c *Coordinator) Submit(v *quorum.View, r *op.Request) {
	r.More, r.NeedsQuery = nil, false
	token := ring.TokenOf(r.DB, r.Key)
	partition := v.Ring.PartitionOf(token)
	c.node.Prefetch(v, partition, token)
	levels, timeout := c.node.LevelsAndTimeout(r.Effective, false)
	t, possible := quorum.NewReadTally(levels.R, &v.Placements[partition])
	if !possible {
		c.node.Refuse(r, op.ErrLevel)
		return
	}
	c.node.CountRead(r)
	key := replica.Key{Token: token, DB: r.DB, Name: r.Key}
	if here := v.Local[partition]; here >= 0 {
		alone := t.MetBy(1 << uint(here))
		if alone && !vary.ReadHere.IsSkipped() && c.readHere(v, partition, r, key) {
			return
		}
		if r.LocalRead != op.NoLocalRead && c.mayGlance(v.LeadOf(partition, levels.W), r.LocalRead) && c.readHere(v, partition, r, key) {
			return
		}
		asksAll := levels.R == op.All || levels.R == op.EachQuorum
		maySync := !alone && !asksAll && !c.isLogged(v, r.DB)
		if maySync && !vary.ReadBySync.IsSkipped() && c.readBySync(v, partition, r, key, &t, timeout) {
			return
		}
	}
	read := c.readOps.Get().(*readOp)
	read.req, read.next = r, nil
	read.args = append(read.args[:0], r.Args...)
	read.start(v, partition, key, t, levels, timeout)
}

// start begins a read of so many replicas as t says.
func (o *readOp) start(v *quorum.View, partition ring.Partition, key replica.Key, t quorum.Tally, l op.Levels, timeout time.Duration) {
	o.key, o.partition, o.kept, o.isWhole = key, partition, false, false
	o.began = time.Now()
	o.submitted, o.deadline = o.began, o.c.node.Deadline(o.began, timeout, l.Limit)
	o.mu.Lock()
	o.now = o.began
	o.leave(o.choose(v, t, l))
}

// choose decides which nodes are asked, and begins with the local copy. The caller holds mu.
func (o *readOp) choose(v *quorum.View, t quorum.Tally, l op.Levels) readState {
	o.v, o.levels = v, l
	o.tally, o.fresh, o.asked, o.late, o.spent, o.short = t, t, 0, 0, 0, 0
	o.failure, o.damaged, o.loading, o.outdated, o.overdue = nil, false, false, false, false
	o.unequal, o.outlined, o.readDoubts, o.isLate = nil, 0, readDoubts{}, false
	o.count = o.c.node.ReachChanges()
	place := &v.Placements[o.partition]
	o.blocking = place.Overlap(l.R, l.W)
	o.chooseStrict()
	o.assign(place)
	o.rotate(place)
	o.chooseDigests()
	if o.tally.Hopeless() {
		if o.outdated && o.left() > 0 {
			return o.awaitRing()
		}
		return o.awaitReach(op.ErrNoQuorum)
	}
	// A write reads the local copy in any case: the replicas get what only that has.
	counts := t.Groups[0].Members>>uint(o.local)&1 != 0 || t.NumGroups > 1
	if pos := o.local; pos >= 0 && (counts || o.next != nil) {
		o.asked = 1 << uint(pos)
		return o.readLocal(pos)
	}
	return o.ask()
}

// step runs one step of a read. Nothing happens if it does not wait under this id any more.
func (o *readOp) step(id uint64, decide func() readState) {
	o.mu.Lock()
	if o.id != id {
		o.mu.Unlock()
		return
	}
	o.leave(decide())
}

// leave unlocks the read after a step, and does what the step has left to do. The caller holds mu, and
// must not touch the read afterwards.
func (o *readOp) leave(next readState) {
	if invariant.Enabled && readNext[o.state]>>next&1 == 0 {
		panic("read: " + o.state.String() + " is followed by " + next.String())
	}
	r, then := o.c.node.Options.Replica, o.then
	o.state, o.now, o.then = next, time.Time{}, readActions{}
	if next == readDone {
		o.release()
	}
	o.mu.Unlock()
	if then.merge != nil {
		r.Do(then.merge)
	}
	if then.load != nil {
		r.ReadLater(then.load)
	}
	if next == readDone {
		o.finish()
	}
}

// clock returns the time of the step, which looks at the clock once. The caller holds mu.
func (o *readOp) clock() time.Time {
	if o.now.IsZero() {
		o.now = time.Now()
	}
	return o.now
}

// left returns the time left for the read. The caller holds mu.
func (o *readOp) left() time.Duration { return o.deadline.Left(o.clock()) }

// end is what a step returns that ends the read.
func (o *readOp) end(err error) readState {
	if o.err = err; o.isLate && err == nil {
		o.c.node.Progress.Moved()
	}
	return readDone
}

// register lets answers and timers find the read, if they cannot yet. False: too many requests wait. The
// caller holds mu.
func (o *readOp) register() bool {
	o.Keep()
	if o.id != 0 {
		return true
	}
	var ok bool
	if size := inflight.SizeOf(o.key.Name, o.args); o.next == nil {
		o.id, ok = o.c.node.Waiters.Add(o, size)
	} else { // it is part of something that has begun
		o.id, ok = o.c.node.Waiters.AddBegun(o, size)
	}
	if !ok {
		o.id = 0
		return false
	}
	o.since = o.clock()
	if wait, left := o.hedgeAfter(), o.left(); wait < left {
		o.c.node.Timers.Set(o.id, inflight.WakeHedge, wait) // the others follow from it
	} else {
		o.c.node.Timers.Set(o.id, inflight.WakeDeadline, left)
	}
	return true
}

// setNextTimer sets the timer that follows one for late answers, and reports whether it will fire. A read has one timer
// at a time, because most reads end before the first. The caller holds mu.
func (o *readOp) setNextTimer(last inflight.Reason) (fires bool) {
	wait := liveness.PingEvery
	if last == inflight.WakeHedge {
		wait = liveness.QuietAfter - o.clock().Sub(o.since)
	}
	if left := o.left(); left <= wait {
		return o.c.node.Timers.Set(o.id, inflight.WakeDeadline, left)
	}
	return o.c.node.Timers.Set(o.id, inflight.WakeSilent, wait)
}

// release gives the id back. The caller holds mu.
func (o *readOp) release() {
	if o.id != 0 {
		o.c.node.Waiters.Remove(o.id)
		o.id = 0
	}
}

// Keep copies the key and the arguments, once the read has to wait.
func (o *readOp) Keep() {
	if !o.kept {
		o.kept = true
		o.mem, o.key.Name, o.args = inflight.Keep(o.mem, o.key.Name, o.args)
	}
}

// Wake implements inflight.Waiter.
func (o *readOp) Wake(id uint64, why inflight.Reason) {
	c, overdue := o.c, quorum.NodeList{}
	o.step(id, func() readState { return o.timer(why, &overdue) })
	for _, node := range overdue.All() {
		c.node.NoteOverdue(node)
	}
}

// unanswered returns the positions from which an answer or an acknowledgement is to come. The caller holds mu.
func (o *readOp) unanswered() uint64 {
	if o.state == readRepairing {
		return o.asked &^ o.level.OK &^ o.level.Bad
	}
	return o.asked &^ o.tally.OK &^ o.tally.Bad
}

// allowProgress gives the read more time if anything that it waits for gets on. It returns the positions that no
// fallback is to serve for. The caller holds mu.
func (o *readOp) allowProgress() (spared uint64) {
	n, asked, tally := o.c.node, o.unanswered(), &o.tally
	if o.state == readRepairing {
		tally = &o.level
	}
	if o.loading {
		asked &^= 1 << uint(o.local)
		o.deadline.AllowLoad(o.clock())
		n.AllowProgress(&o.deadline, o.clock())
	}
	awaitable, trusted := n.Awaitable(o.v, o.partition, asked, &o.assigned)
	if awaitable != 0 && tally.MetBy(^(tally.Bad | asked&^awaitable)) {
		o.deadline.AwaitHeard(o.clock())
	}
	if o.arrives() {
		o.deadline.AllowProgress(o.clock(), deadline.LookAgain)
	}
	if o.left() <= liveness.LastChance+liveness.PingEvery {
		return 0
	}
	return trusted
}

// timer acts on a timer. It adds the nodes whose answers are late to overdue. The caller holds mu.
func (o *readOp) timer(why inflight.Reason, overdue *quorum.NodeList) readState {
	switch why {
	case inflight.WakeReach:
		if o.state == readAwaitingReach {
			return o.restart()
		}
		return o.state
	case inflight.WakeRing:
		if o.state == readAwaitingReach || o.state == readAwaitingRing {
			return o.restart()
		}
		return o.state
	case inflight.WakeHedge:
		if o.setNextTimer(why); o.state != readAwaitingReach && o.state != readRepairing {
			o.hedge()
		}
		return o.state
	}
	o.isLate = true
	spared := o.allowProgress()
	isOver := why == inflight.WakeDeadline && o.left() <= inflight.Tick || !o.setNextTimer(why)
	switch {
	case isOver && o.state == readAwaitingReach:
		return o.end(o.refusal())
	case isOver:
		return o.end(op.ErrTimeout)
	case o.state == readRepairing:
		o.noteOverdue(overdue)
		o.unrelayRepair()
	case o.state != readAwaitingReach:
		o.noteOverdue(overdue)
		if o.replaceLate(spared); o.state == readCollecting && o.met() {
			return o.conclude()
		}
	}
	return o.state
}
