package writes

import (
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/internal/logged"
	"kvstore/cluster/coordinator/internal/reads"
	"kvstore/cluster/coordinator/internal/replicate"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/op"
	"kvstore/cluster/vclock"
	"kvstore/storage/invariant"
	"kvstore/storage/prefetch"
)

// writeState says what a write at its soft primary waits for. The table in the package comment has
// the states and their transitions; writeNext is its copy in code.
type writeState uint8

const (
	writeIdle          writeState = iota // not in use
	writeApplying                        // waits for the key's lock, an earlier write or the disk, then runs
	writeRepairing                       // replaces a damaged local record by what other replicas hold
	writeAwaitingReach                   // waits for news about which nodes are up
	writeLeading                         // waits for the partition's lead, or for the node that has it
	writeElecting                        // waits for a term of the partition, or for its journal
	writeExpiring                        // waits until its key has expired for earlier leaders too
	writeReading                         // reads a quorum before the operation runs
	writeConfirming                      // reads a quorum because its reply tells of a value
	writeReplicating                     // is stored here and counts the acknowledgements of other replicas
	writeCommitting                      // waits until the replicated log has committed what it has written or seen
	writeDone                            // is answered, or goes to another node
	writeStates
)

// writeNext has the states that can follow each state, as a set.
var writeNext = [writeStates]uint16{
	writeIdle:          1<<writeApplying | 1<<writeDone,
	writeApplying:      1<<writeApplying | 1<<writeRepairing | 1<<writeAwaitingReach | 1<<writeLeading | 1<<writeElecting | 1<<writeExpiring | 1<<writeReading | 1<<writeConfirming | 1<<writeReplicating | 1<<writeCommitting | 1<<writeDone,
	writeRepairing:     1<<writeApplying | 1<<writeDone,
	writeAwaitingReach: 1<<writeApplying | 1<<writeDone,
	writeLeading:       1<<writeApplying | 1<<writeLeading | 1<<writeDone,
	writeElecting:      1<<writeApplying | 1<<writeDone,
	writeExpiring:      1<<writeApplying | 1<<writeDone,
	writeReading:       1<<writeApplying | 1<<writeDone,
	writeConfirming:    1<<writeApplying | 1<<writeDone,
	writeReplicating:   1<<writeApplying | 1<<writeDone,
	writeCommitting:    1 << writeDone,
	writeDone:          1 << writeIdle,
}

func (s writeState) String() string {
	return [...]string{"idle", "applying", "repairing", "awaiting-reach", "leading", "electing", "expiring", "reading", "confirming", "replicating", "committing", "done"}[s]
}

// writeOp is a write at the key's soft primary. It gets admitted, runs its operation under the key's lock,
// has the object replicated, and hands the outcome to its purpose.
//
// One goroutine at a time has a write and enters its states; it needs no lock.
//
// A write leaves the cache of the processor while it waits, so its size costs time. Fields that few
// writes need are pointers.
type writeOp struct {
	Job
	rep     replicate.Replication
	runner  replicate.Runner
	entry   logged.Run
	purpose purpose
	writeRules
	writeRun
	writeReads
	state writeState
	err   error  // the outcome, once done
	enc   []byte // the object that the last run has made or seen
	link  []byte // of the version that the last run has made
	proof []byte // of that version
	// room has the first buffers. A small write then lies in one piece of memory, which is prefetched.
	room struct {
		commandRoom
		enc   [128]byte
		out   [16]byte
		link  [56]byte
		proof [40]byte
	}
}

// commandRoom has space for a copy of a small command.
type commandRoom struct {
	args [3][]byte
	mem  [128]byte
}

func newWriteOp(c *Coordinator) *writeOp {
	w := new(writeOp)
	w.c, w.write = c, w
	w.rep.Init(c.replicas, w, &w.To)
	w.runner.Init(c.replicas, &w.To, &w.Cmd, &w.call)
	w.Cmd.Args, w.mem, w.enc, w.call.Out = w.room.args[:0], w.room.mem[:0], w.room.enc[:0], w.room.out[:0]
	w.link, w.proof = w.room.link[:0], w.room.proof[:0]
	return w
}

// purpose is what a write runs for: a clientWrite, a probe or a queryView. All pass the same states.
type purpose interface {
	// isStrict reports whether a write that is not strict yet has to become so. found says that its key is.
	isStrict(w *writeOp, found bool) bool
	// withoutLead goes on with a write that lacks the lead. It returns false if the write is to wait for the lead.
	withoutLead(w *writeOp) bool
	// follow goes on with a write whose elected leader is at a position.
	follow(w *writeOp, leader int)
	// finish takes the outcome, and releases the write.
	finish(w *writeOp, err error)
}

// writeRules are the exceptions that a purpose asks for. A client's write has none.
type writeRules struct {
	// nested says that the write is a step of something that may hold its key. It passes the key's queue, reports
	// no change, and leaves its errors as they are.
	nested bool
	// onlyReads says that the write stands for a read. It reads R replicas, and needs the lead only if it is strict.
	onlyReads bool
	// takesLead says that such a write gets the lead although another replica has it.
	takesLead bool
	// mayTurn is Probe.MayTurnToLog.
	mayTurn bool
	// keeps reports whether a record of an earlier term may stay in that term, if it is decided. Nil means never.
	keeps func(*vclock.Object) bool
}

// writeRun is what has come of the runs of the operation.
type writeRun struct {
	change    *nodestate.Change // to be reported when the write ends; may be nil
	before    []byte            // the object before the last run, if increments may have been added to it
	pass      reads.BarrierPass // from storing the object to sending it
	stepTime  time.Duration     // that each step after a long run may take, else 0
	outcome   runOutcome
	record    recordState // of the local record
	leadWaits uint8       // see givesWay
	leadLost  bool        // see replicate.Outcome
	// idle says that the operation on a strict key had no effect. The object only goes to the replicas to be
	// confirmed.
	idle bool
}

// runOutcome is what a run of the operation came to.
type runOutcome uint8

const (
	runNoEffect  runOutcome = iota // nothing changed, and the reply may tell of a value that can still be lost
	runConfirmed                   // nothing changed, and a quorum holds what the run saw, or its log will tell
	runStored                      // the run made an event
	runBeaten                      // a concurrent write has a later timestamp and remains
)

// recordState says whether the local record can be read.
type recordState uint8

const (
	recordWhole    recordState = iota
	recordDamaged              // it cannot be read, and the other replicas were not asked yet
	recordReplaced             // the other replicas were asked
)

// writeReads is what a write knows of the copies of other replicas.
type writeReads struct {
	seen       *vclock.Object // merged into the local copy before the operation runs; nil if there is none
	read       bool           // a quorum held seen
	shares     bool           // the writes that wait for this one have not got seen yet
	agreed     *vclock.Object // what a quorum held for an earlier write of the key; nil if unknown
	isWide     bool           // the read under way asks more than a majority, and may do without them
	hasMetLog  bool           // a replica has a strict record or an entry; see write_mixed.go
	reconciled bool           // the local copy has got the elements of the quorum that was read
}

// enter begins a state. No lock is held. When enter returns, the write may have ended, and may be in
// use for another request.
func (w *writeOp) enter(next writeState) {
	if invariant.Enabled && writeNext[w.state]>>next&1 == 0 {
		panic("write: " + w.state.String() + " is followed by " + next.String())
	}
	isNew := w.state == writeIdle
	w.state = next
	switch next {
	case writeApplying:
		if isNew {
			w.c.node.Options.Replica.Do(w)
		} else {
			w.c.node.NoticePause(time.Now()) // or the lead could go between the run and its replication
			w.c.node.Options.Replica.Resume(w)
		}
	case writeRepairing:
		w.repairRecord()
	case writeAwaitingReach:
		w.awaitReach()
	case writeLeading:
		w.awaitLead()
	case writeElecting:
		w.awaitTerm()
	case writeExpiring:
		w.awaitExpiry()
	case writeReading, writeConfirming:
		w.readQuorum()
	case writeReplicating:
		w.replicate()
	case writeCommitting:
		w.awaitCommit()
	case writeDone:
		w.finish()
	}
}

// end is what a step returns that ends the write.
func (w *writeOp) end(err error) writeState {
	if err != nil && w.To.Strict {
		err = w.strictError(err)
	}
	w.err = err
	return writeDone
}

// Done implements replica.Task: it is the step of the state applying.
func (w *writeOp) Done(err error) {
	if err == errQueued {
		return // another goroutine may be running the write already
	}
	c, pass := w.c, w.pass
	w.pass = 0
	w.enter(w.applied(err))
	c.reads.LeaveBarrier(pass)
}

// applied decides what follows a run under the key's lock.
func (w *writeOp) applied(err error) writeState {
	c := w.c
	switch err {
	case nil:
	case errDamaged:
		return writeRepairing
	case message.ErrUndecided:
		return writeAwaitingReach
	case errReadFirst:
		return writeReading
	case errLoadsAgain:
		return writeApplying
	case errNeedsLead:
		return writeLeading
	case errNeedsTerm:
		return writeElecting
	case message.ErrExpiring:
		return writeExpiring
	case errTurnedAway:
		return w.end(message.ErrExpiring)
	case message.ErrMoved:
		return w.moved()
	default:
		w.rep.UndoHints()
		err = message.StoreError(err)
		if c.node.NoteRefusal(err); w.wrote {
			err = op.ErrTimeout // the run before was stored and sent
		}
		return w.end(err)
	}
	c.node.NoteStored()
	w.afterLongRun()
	if advancesQueue := w.holds && w.outcome == runStored && !w.nested; advancesQueue && w.hasWaitedLong(time.Now()) {
		c.node.Progress.Moved()
	}
	if w.shares {
		w.shares = false
		c.queues.share(w, w.seen)
	}
	switch {
	case w.entry.IsLogged() && w.outcome != runNoEffect:
		w.wrote = w.outcome == runStored
		return writeCommitting
	case w.To.IsAlone(), w.outcome == runConfirmed:
		return w.end(nil)
	case w.outcome == runNoEffect:
		if !w.To.Deadline.MayBegin(time.Now()) {
			return w.end(op.ErrTimeout)
		}
		return writeConfirming
	}
	w.wrote = true
	if w.outcome == runBeaten {
		return w.end(op.ErrTimeout)
	}
	return writeReplicating
}

// replicate enters the state replicating. Writes that wait for this one run once its object has been
// sent, so that replicas get them in order.
func (w *writeOp) replicate() {
	if w.holds {
		w.holds = false
		defer w.c.release(w.To.Key.Token)
	}
	if w.req == nil || w.req.Levels.Timeout == 0 {
		w.To.AllowTransfer(len(w.enc))
	}
	w.signs.KeepOn() // the replication has a deadline of its own
	now := w.Cmd.Began
	if w.seen != nil || w.read || w.isLong {
		now = time.Now()
	}
	needsLead := w.depends && !w.Cmd.Op.HasContext
	w.rep.Start(&replicate.Payload{
		Object: w.enc, Links: w.link, Proofs: w.proof, Reply: w.call.Out,
		Covering: w.call.Covers(), Fenced: w.To.Strict, Depends: needsLead,
	}, now)
}

// Replicated implements replicate.Write: it is the step of the state replicating.
func (w *writeOp) Replicated(o replicate.Outcome) {
	if w.leadLost = o.LeadLost; o.Err == nil {
		w.NoteQuorum()
	}
	if o.Err != replicate.ErrStale {
		w.enter(w.end(o.Err))
	} else if unseen := MergeAll(o.Unseen); unseen != nil {
		w.enter(w.runAgain(unseen))
	} else {
		w.enter(w.end(op.ErrTimeout))
	}
}

// finish enters the state done.
func (w *writeOp) finish() {
	w.rep.EndUnacked(w.wrote && w.err != nil)
	w.reportChange()
	err := w.err
	if err == nil && w.leadLost {
		err = op.ErrTimeout
	}
	w.purpose.finish(w, err)
}

// getWrite returns an idle write without a key.
func (c *Coordinator) getWrite(p purpose) *writeOp {
	w := c.writeOps.Get().(*writeOp)
	prefetch.Value(w)
	w.purpose = p
	return w
}

// putWrite gives a write back for its next use, after Job.Release has emptied its job.
func (c *Coordinator) putWrite(w *writeOp) {
	if cap(w.enc) > inflight.MaxKept {
		return
	}
	w.rep.Reset()
	w.runner.Reset()
	w.state, w.err, w.enc, w.link, w.purpose = writeIdle, nil, w.enc[:0], w.link[:0], nil
	w.proof = w.proof[:0]
	w.writeRules, w.writeRun, w.writeReads = writeRules{}, writeRun{before: w.before[:0]}, writeReads{}
	c.writeOps.Put(w)
}
