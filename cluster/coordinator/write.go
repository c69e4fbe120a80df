package coordinator

import (
	"sync"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/version"
	"kvstore/cluster/wire"
	"kvstore/storage/pieces"
	"kvstore/storage/prefetch"
)

// writeState says what a write at its soft primary waits for. The table in the package comment has
// the states and their transitions; writeNext is its copy in code.
type writeState uint8

const (
	writeIdle        writeState = iota // not in use
	writeApplying                      // waits for the key's lock, an earlier write or the disk, then runs
	writeRepairing                     // replaces a damaged local record by what other replicas hold
	writeLeading                       // waits for the partition's lead, or for the node that has it
	writeElecting                      // waits for a term of the partition
	writeReading                       // reads a quorum before the operation runs
	writeConfirming                    // reads a quorum because its reply tells of a value
	writeReplicating                   // is stored here and counts the acknowledgements of other replicas
	writeDone                          // is answered, or goes to another node
	writeStates
)

// writeNext has the states that can follow each state, as a set.
var writeNext = [writeStates]uint16{
	writeIdle:        1<<writeApplying | 1<<writeDone,
	writeApplying:    1<<writeApplying | 1<<writeRepairing | 1<<writeLeading | 1<<writeElecting | 1<<writeReading | 1<<writeConfirming | 1<<writeReplicating | 1<<writeDone,
	writeRepairing:   1<<writeApplying | 1<<writeDone,
	writeLeading:     1<<writeApplying | 1<<writeLeading | 1<<writeDone,
	writeElecting:    1<<writeApplying | 1<<writeDone,
	writeReading:     1<<writeApplying | 1<<writeDone,
	writeConfirming:  1<<writeApplying | 1<<writeDone,
	writeReplicating: 1<<writeApplying | 1<<writeDone,
	writeDone:        1 << writeIdle,
}

func (s writeState) String() string {
	return [...]string{"idle", "applying", "repairing", "leading", "electing", "reading", "confirming", "replicating", "done"}[s]
}

// writeOp is a write at the key's soft primary: it runs the operation under the key's lock, sends
// the object to the other replicas and counts their acknowledgements.
//
// One goroutine at a time has a write and enters its states; it needs no lock. Only while a write
// replicates do answers, lost connections and timers reach it from any goroutine. Each of them is
// one step under mu, and the step that leaves the state gets the write alone again.
//
// A write leaves the cache of the processor while it waits, so its size costs time. Fields that few
// writes need are pointers.
type writeOp struct {
	c     *Coordinator
	mu    sync.Mutex
	id    uint64 // guarded by mu; 0 unless the write replicates
	state writeState
	err   error // the outcome, once done

	writeAcks
	writeCommand
	writeSource
	writeRun
	writeReads
	writeStrict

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
	w := &writeOp{c: c}
	w.args, w.mem, w.enc, w.call.Out = w.room.args[:0], w.room.mem[:0], w.room.enc[:0], w.room.out[:0]
	return w
}

// writeCommand is what the client has asked for.
type writeCommand struct {
	v        *view
	op       *op.Op
	key      replica.Key
	args     [][]byte
	proto    uint8
	levels   op.Levels
	part     ring.Partition
	began    time.Time
	deadline time.Time
	kept     bool   // key and args are copies, in mem
	mem      []byte // reused
	refused  uint64 // members whose disks have refused the write before; see memberAt
}

// writeSource says where the answer goes: to a client of this node, or to the node that has
// forwarded the write.
type writeSource struct {
	req      *Request
	origin   ring.NodeID
	originID uint64
	sending  sending
	// originPos is the position of origin if its own acknowledgement completes the client's request
	// there, else -1.
	originPos int

	// owner takes the outcome instead if the write is part of a transaction. origin is the client's node.
	owner writeOwner
	group *partWrite // has the keys if the write replicates the effects of a transaction
	// query takes the outcome of a write that only confirms the view of a query; else it is nil.
	query chan<- error
}

// writeRun is the last run of the operation under the key's lock.
type writeRun struct {
	call      op.Run
	scratch   *replica.Scratch // valid during the run
	outcome   runOutcome
	change    *Change     // to be reported when the write ends; may be nil
	enc       []byte      // the object as it was stored
	dot       version.Dot // of the event that the run made
	wrote     bool        // a run before this one is stored, here and maybe elsewhere
	before    []byte      // the object before the last run, if increments may have been added to it
	leadCount uint32      // when it ran or read; see copyState.needs
	// leadLost says that the lead may have been given up before the write could be found among those
	// under way. Such a write is not acknowledged; see overstays.
	leadLost bool
	holds    bool        // later writes of the key wait for this one; see queues
	pass     gatePass    // from storing the object to sending it
	record   recordState // of the local record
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
	seen   *version.Object // merged into the local copy before the operation runs; nil if there is none
	read   bool            // a quorum held seen
	shares bool            // the writes that wait for this one have not got seen yet
	agreed *version.Object // what a quorum held for an earlier write of the key; nil if unknown
}

func (r *writeRun) reset() {
	r.call.Reset()
	r.scratch = nil
	r.outcome, r.enc, r.wrote, r.leadCount, r.leadLost, r.record = runNoEffect, r.enc[:0], false, 0, false, recordWhole
}

// enter begins a state. No lock is held. When enter returns, the write may have ended, and may be in
// use for another request.
func (w *writeOp) enter(next writeState) {
	if writeNext[w.state]>>next&1 == 0 {
		w.c.o.OnInvalidTransition("write: " + w.state.String() + " is followed by " + next.String())
	}
	w.state = next
	switch next {
	case writeApplying:
		w.c.o.Replica.Do(w)
	case writeRepairing:
		w.repairRecord()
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

// begin starts a write at this node. It copies what it has borrowed once it has to wait.
func (w *writeOp) begin() {
	if w.c.crowded() {
		w.enter(w.end(op.ErrOverloaded))
		return
	}
	w.c.noticePause(w.began)
	if w.op == Transaction {
		w.transact(true)
		return
	}
	w.enter(writeApplying)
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
	w.countAnew()
	return writeReplicating
}

// finish answers the client or the node that has forwarded the write, or brings the write to
// another node, and gives it back.
func (w *writeOp) finish() {
	w.reportChange()
	c, r, err := w.c, w.req, w.err
	if err == nil && w.leadLost {
		err = op.ErrTimeout
	}
	switch {
	case w.owner != nil:
		w.owner.written(w, err)
	case w.query != nil:
		w.query <- err
	case r == nil:
		w.answerOrigin(err)
	case err == errMoved:
		c.Metrics.Rerouted.Add(1)
		c.reroute(r, w.key.Name, w.args, w.routeBy(c.view.Load()), op.ErrNoQuorum)
	case err != nil && mayGoOn(err) && !r.track.leave():
		way := w.routeBy(w.v)
		way.refused = w.refused | 1<<uint(w.v.memberHere(w.part))
		c.reroute(r, w.key.Name, w.args, way, err)
	default:
		c.Metrics.count(err)
		r.Err = err
		r.Out = pieces.Append(r.Out[:0], w.call.Out)
		c.putWrite(w)
		r.track.end()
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

// getWrite returns an idle write.
func (c *Coordinator) getWrite() *writeOp {
	w := c.writes.Get().(*writeOp)
	prefetch.Value(w)
	return w
}

// putWrite gives a write back for its next use, and lets go of its key.
func (c *Coordinator) putWrite(w *writeOp) {
	if w.holds {
		w.holds = false
		defer c.release(w.key.Token)
	}
	if cap(w.mem) > maxKept || cap(w.enc) > maxKept || cap(w.call.Out) > maxKept {
		return
	}
	w.mu.Lock()
	w.id, w.state, w.err, w.req = 0, writeIdle, nil, nil
	w.owner, w.group = nil, nil
	w.writeAcks.reset()
	w.v, w.op, w.key.Name = nil, nil, nil // the next use sets all of writeCommand
	w.writeRun.reset()
	w.writeStrict = writeStrict{}
	w.writeReads = writeReads{}
	w.mu.Unlock()
	c.writes.Put(w)
}

// isAlone reports whether no other node gets the write.
func (w *writeOp) isAlone() bool {
	return len(w.v.lists[w.part]) == 1 && w.local == 0 && w.v.local[w.part] == 0
}

// isForwarded reports whether another node sent the write, and no run of it is stored.
func (w *writeOp) isForwarded() bool { return w.req == nil && !w.wrote }
