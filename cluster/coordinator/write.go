package coordinator

import (
	"time"

	"kvstore/cluster/internal/invariant"
	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/rpc/wire"
	"kvstore/cluster/vclock"
	"kvstore/storage/pieces"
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
	writeReading                         // reads a quorum before the operation runs
	writeConfirming                      // reads a quorum because its reply tells of a value
	writeReplicating                     // is stored here and counts the acknowledgements of other replicas
	writeDone                            // is answered, or goes to another node
	writeStates
)

// writeNext has the states that can follow each state, as a set.
var writeNext = [writeStates]uint16{
	writeIdle:          1<<writeApplying | 1<<writeDone,
	writeApplying:      1<<writeApplying | 1<<writeRepairing | 1<<writeAwaitingReach | 1<<writeLeading | 1<<writeElecting | 1<<writeReading | 1<<writeConfirming | 1<<writeReplicating | 1<<writeDone,
	writeRepairing:     1<<writeApplying | 1<<writeDone,
	writeAwaitingReach: 1<<writeApplying | 1<<writeDone,
	writeLeading:       1<<writeApplying | 1<<writeLeading | 1<<writeDone,
	writeElecting:      1<<writeApplying | 1<<writeDone,
	writeReading:       1<<writeApplying | 1<<writeDone,
	writeConfirming:    1<<writeApplying | 1<<writeDone,
	writeReplicating:   1<<writeApplying | 1<<writeDone,
	writeDone:          1 << writeIdle,
}

func (s writeState) String() string {
	return [...]string{"idle", "applying", "repairing", "awaiting-reach", "leading", "electing", "reading", "confirming", "replicating", "done"}[s]
}

// writeOp is a write at the key's soft primary. It gets admitted, runs its operation under the key's lock,
// has the object replicated, and answers.
//
// One goroutine at a time has a write and enters its states; it needs no lock.
//
// A write leaves the cache of the processor while it waits, so its size costs time. Fields that few
// writes need are pointers.
type writeOp struct {
	replication
	runner
	writeSource
	writeRun
	writeReads
	state writeState
	err   error  // the outcome, once done
	mem   []byte // has the key and the arguments, once they are kept
	// room has the first buffers. A small write then lies in one piece of memory, which is prefetched.
	room struct {
		commandRoom
		enc [128]byte
		out [16]byte
	}
}

// commandRoom has space for a copy of a small command.
type commandRoom struct {
	args [3][]byte
	mem  [128]byte
}

func newWriteOp(c *Coordinator) *writeOp {
	w := new(writeOp)
	w.c, w.of, w.to = c, w, &w.replication
	w.args, w.mem, w.enc, w.call.Out = w.room.args[:0], w.room.mem[:0], w.room.enc[:0], w.room.out[:0]
	return w
}

// writeSource says where a write comes from, and where its outcome goes: to req, to then, or else to the
// node that has forwarded it.
type writeSource struct {
	req     *op.Request                 // of a client of this node
	then    func(w *writeOp, err error) // of a probe or a query; w is valid during the call
	sending sending
	refused uint64 // members whose disks have refused the write before; see memberAt
	role    writeRole
}

// writeRole says for whom a write runs.
type writeRole uint8

const (
	forClient writeRole = iota
	forBranch           // which may hold the key, so the write passes its queue; see workingCopy.probe
	forQuery            // which needs a view that a quorum holds; see confirmView
)

// writeRun is what has come of the runs of the operation.
type writeRun struct {
	change    *Change  // to be reported when the write ends; may be nil
	before    []byte   // the object before the last run, if increments may have been added to it
	pass      gatePass // from storing the object to sending it
	outcome   runOutcome
	record    recordState // of the local record
	leadWaits uint8       // see givesWay
	undecided bool        // it is not known yet which nodes can acknowledge
	repeats   bool        // the key was written lately
	single    bool        // no gathering takes the write
	wrote     bool        // a run before this one is stored, here and maybe elsewhere
	holds     bool        // later writes of the key wait for this one; see queues
	// idle says that the operation on a strict key had no effect. The object only goes to the replicas to be
	// confirmed.
	idle bool
}

// runOutcome is what a run of the operation came to.
type runOutcome uint8

const (
	runNoEffect  runOutcome = iota // nothing changed, and the reply may tell of a value that can still be lost
	runConfirmed                   // nothing changed, and a quorum holds what the run saw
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
			w.c.o.Replica.Do(w)
		} else {
			w.c.o.Replica.Resume(w)
		}
	case writeRepairing:
		w.repairRecord()
	case writeAwaitingReach:
		w.awaitReach()
	case writeLeading:
		w.awaitLead()
	case writeElecting:
		w.awaitTerm()
	case writeReading, writeConfirming:
		w.readQuorum()
	case writeReplicating:
		w.replicate()
	case writeDone:
		w.finish()
	}
}

// end is what a step returns that ends the write.
func (w *writeOp) end(err error) writeState {
	if err != nil && w.strict {
		err = w.strictError(err)
	}
	w.err = err
	return writeDone
}

// begin starts a write at this node. It copies what it has borrowed once it has to wait. hasArrived says
// that the caller has just got the write, and will end its turn.
func (w *writeOp) begin(hasArrived bool) {
	if w.c.crowded() && !w.c.spares(w.Size()) {
		w.enter(w.end(op.ErrOverloaded))
		return
	}
	w.c.noticePause(w.began)
	switch {
	case hasArrived && w.c.gather(w):
	case w.op == op.Transaction:
		w.transact(true)
	default:
		w.enter(writeApplying)
	}
}

// Done implements replica.Task: it is the step of the state applying.
func (w *writeOp) Done(err error) {
	if err == errQueued {
		return // another goroutine may be running the write already
	}
	c, pass := w.c, w.pass
	w.pass = 0
	w.enter(w.applied(err))
	c.leaveGate(pass)
}

// applied decides what follows a run under the key's lock.
func (w *writeOp) applied(err error) writeState {
	c := w.c
	switch err {
	case nil:
	case errDamaged:
		return writeRepairing
	case errUndecided:
		return writeAwaitingReach
	case errReadFirst:
		return writeReading
	case errNeedsLead:
		return writeLeading
	case errNeedsTerm:
		return writeElecting
	case errMoved:
		return w.moved()
	default:
		w.undoHints()
		err = storeError(err)
		if c.noteRefusal(err); w.wrote {
			err = op.ErrTimeout // the run before was stored and sent
		}
		return w.end(err)
	}
	if c.diskRefuses.Load() {
		c.diskRefuses.Store(false)
	}
	if w.shares {
		w.shares = false
		c.queues.share(w, w.seen)
	}
	switch {
	case w.isAlone(), w.outcome == runConfirmed:
		return w.end(nil)
	case w.outcome == runNoEffect:
		if time.Now().After(w.deadline) {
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
		defer w.c.release(w.key.Token)
	}
	if w.req == nil || w.req.Levels.Timeout == 0 {
		w.allowTransfer()
	}
	w.reply, w.covering, w.fenced = w.call.Out, w.call.Covers(), w.strict
	now := w.began
	if w.seen != nil || w.read {
		now = time.Now()
	}
	w.start(now)
}

// replicated implements replicator: it is the step of the state replicating.
func (w *writeOp) replicated(err error) {
	if err != errStale {
		w.enter(w.end(err))
	} else if unseen := mergeAll(w.unseen); unseen != nil {
		w.enter(w.runAgain(unseen))
	} else {
		w.enter(w.end(op.ErrTimeout))
	}
}

// finish answers the client or the node that has forwarded the write, or brings the write to
// another node, and gives it back.
func (w *writeOp) finish() {
	w.land(w.wrote && w.err != nil)
	w.reportChange()
	c, r, err := w.c, w.req, w.err
	if err == nil && w.leadLost {
		err = op.ErrTimeout
	}
	switch {
	case w.then != nil:
		w.then(w, err)
	case r == nil:
		w.answerOrigin(err)
	case err == errMoved:
		c.Metrics.Rerouted.Add(1)
		c.reroute(r, w.key.Name, w.args, w.routeBy(c.view.Load()), op.ErrNoQuorum)
	case err != nil && mayGoOn(err) && !r.Track.Leave():
		way := w.routeBy(w.v)
		way.refused = w.refused | 1<<uint(w.v.memberHere(w.part))
		c.reroute(r, w.key.Name, w.args, way, err)
	default:
		c.Metrics.count(err)
		r.Err = err
		r.Out = pieces.Append(r.Out[:0], w.call.Out)
		c.putWrite(w)
		r.Track.End()
		r.Owner.Complete(r)
		return
	}
	c.putWrite(w)
}

// routeBy returns the way of a client's write that goes to another node.
func (w *writeOp) routeBy(v *view) route {
	return route{v: v, token: w.key.Token, part: w.part, levels: w.levels, now: time.Now(), deadline: w.deadline}
}

// answerOrigin sends the outcome to the node that has forwarded the write, unless that node's own
// acknowledgement has completed the request there.
func (w *writeOp) answerOrigin(err error) {
	if err == nil && w.originPos >= 0 && w.outcome >= runStored {
		return
	}
	m := w.c.getMessage()
	defer w.c.putMessage(m)
	*m = wire.Message{Kind: wire.WriteReply, ID: w.originID, Body: w.call.Out}
	if err == errMoved {
		w.v = w.c.view.Load() // its epoch tells the other node of the newer ring
	} else {
		w.c.Metrics.count(err)
	}
	if err != nil {
		m.Status, m.Body = statusOf(err), []byte(err.Error())
	}
	// When it cannot be sent the connection is gone, and the other node knows.
	_ = w.c.send(w.origin, w.v, m)
}

// getWrite returns an idle write of a key. It copies the list of the arguments, and borrows their bytes.
func (c *Coordinator) getWrite(v *view, key replica.Key, o *op.Op, args [][]byte, l op.Levels) *writeOp {
	w := c.writes.Get().(*writeOp)
	prefetch.Value(w)
	w.v, w.key, w.part, w.levels, w.originPos = v, key, v.ring.PartitionOf(key.Token), l, -1
	w.op, w.args = o, append(w.args[:0], args...)
	return w
}

// putWrite gives a write back for its next use, and lets go of its key.
func (c *Coordinator) putWrite(w *writeOp) {
	c.own.Release(&w.grant)
	if w.holds {
		w.holds = false
		defer c.release(w.key.Token)
	}
	if cap(w.mem) > maxKept || cap(w.enc) > maxKept || cap(w.call.Out) > maxKept {
		return
	}
	w.replication.reset()
	w.call.Reset()
	w.op, w.scratch, w.kept = nil, nil, false
	w.state, w.err, w.writeSource, w.writeRun, w.writeReads = writeIdle, nil, writeSource{}, writeRun{before: w.before[:0]}, writeReads{}
	c.writes.Put(w)
}

// isForwarded reports whether another node sent the write, and no run of it is stored.
func (w *writeOp) isForwarded() bool { return w.req == nil && !w.wrote }
