package writes

import (
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/internal/progress"
	"kvstore/cluster/coordinator/internal/replicate"
	"kvstore/cluster/coordinator/lineage"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/flush"
	"kvstore/cluster/op"
	"kvstore/cluster/owner/term"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/rpc/wire"
	"kvstore/storage/invariant"
	"kvstore/storage/pieces"
	"kvstore/storage/prefetch"
	"kvstore/storage/vary"
)

// Job is a command that has reached the node where it runs: what it asks for, its place in the order of its key,
// and where its reply goes. A writeOp runs the job of a single write. A transaction is only a job, which package
// txn runs. One goroutine at a time has a job. Other packages change it only through its methods.
type Job struct {
	To      replicate.Target
	Cmd     replicate.Command
	Sending nodestate.Sending

	c     *Coordinator
	write *writeOp // that runs the job; nil for a transaction
	call  op.Run   // its Out is the reply
	mem   []byte   // has the key and the arguments, once they are kept
	jobState
}

// jobState is the state of a job that is not reused.
type jobState struct {
	req        *op.Request    // of a client of this node, or nil
	home       *replica.Key   // of a keyless transaction, else nil; see SetHome
	signs      *progress.Run  // of a forwarded write with a long run, else nil; see write_long.go
	refused    uint64         // members whose disks have refused the job before; see MemberAt
	needs      flush.Position // of the reply; see NoteQuorum
	isLong     bool           // it has had a run that may block
	isPassedOn bool           // that node holds the key meanwhile; see writeOp.delegate
	depends    bool           // the reply or the effect depends on the value
	undecided  bool           // it is not known yet which nodes can acknowledge
	repeats    bool           // the key was written lately
	isShared   bool           // it stands for the transactions of a group; see ForGroup
	single     bool           // no batch takes the job
	wrote      bool           // a run before this one is stored, here and maybe elsewhere
	holds      bool           // later jobs of the key wait for this one; see queues
	replySent  bool           // with an object, unless To.OriginPos is -1
	isIdle     bool           // see NoteIdle
	ridesInLog bool           // the log of the client's node commits by its own disk, so its entry may bring the reply
	hasRidden  bool           // see NoteReplyUnderWay
	hasLevel   bool           // see awaitLevel
}

// getJob returns the job of a client's command.
func (c *Coordinator) getJob(v *quorum.View, key replica.Key, o *op.Op, args [][]byte, l op.Levels) (j *Job) {
	if o == op.Transaction {
		j = c.jobs.Get().(*Job)
		prefetch.Value(j)
	} else {
		j = &c.getWrite(clientWrite{}).Job
	}
	j.set(v, key, o, args, l)
	return j
}

// set fills an empty job. It copies the list of the arguments, and borrows their bytes.
func (j *Job) set(v *quorum.View, key replica.Key, o *op.Op, args [][]byte, l op.Levels) {
	j.To.Aim(v, key, l)
	j.Cmd.Op, j.Cmd.Args = o, append(j.Cmd.Args[:0], args...)
	switch w, logs := j.write, j.c.logs; {
	case w == nil:
	case logs.Covers(v, key.DB), !w.onlyReads && logs.CoversWrite(v, key.DB, l):
		w.entry.Begin(logs.Of(v, j.To.Partition), v.Ring.Q)
	default:
		w.entry.Begin(nil, 0)
	}
}

// begin starts a job. It copies what it has borrowed once it has to wait. hasArrived says that the caller has
// just got the job, and will end its turn.
func (j *Job) begin(hasArrived bool) {
	if j.c.node.IsCrowded() {
		j.Finish(op.ErrOverloaded)
		return
	}
	j.c.node.NoticePause(j.Cmd.Began)
	isSpecial := j.Cmd.Op == lineage.Inquire || j.Cmd.Attempt.Rerun.Hides() || j.exceedsLog()
	j.single = isSpecial || vary.Batch.IsSkipped()
	switch {
	case hasArrived && j.c.joinBatch(j):
	case j.write == nil:
		j.transact(Routed)
	default:
		j.write.enter(writeApplying)
	}
}

// HasLocalClient reports whether the client is connected to this node.
func (j *Job) HasLocalClient() bool { return j.req != nil }

// Sender returns the node that has forwarded the job.
func (j *Job) Sender() progress.Sender { return progress.Sender{Node: j.To.Origin, ID: j.To.OriginID} }

// isForwarded reports whether another node sent the job, and no run of it is stored.
func (j *Job) isForwarded() bool { return j.req == nil && !j.wrote }

// Writer returns the client of the job.
func (j *Job) Writer() nodestate.Writer {
	if j.req != nil {
		return nodestate.Writer{Node: j.c.node.Options.Self, Client: j.req.Client}
	}
	return nodestate.Writer{Node: j.To.Origin, Request: j.To.OriginID}
}

// Size returns the bytes of the key and the arguments.
func (j *Job) Size() int { return inflight.SizeOf(j.To.Key.Name, j.Cmd.Args) }

// IsLong reports whether a transaction is large, or is known to need a goroutine.
func (j *Job) IsLong() bool { return j.Size() > op.Large || j.req != nil && j.req.IsLong }

// Keep copies the key and the arguments.
func (j *Job) Keep() {
	if j.Cmd.Kept {
		return
	}
	j.Cmd.Kept = true
	j.mem, j.To.Key.Name, j.Cmd.Args = inflight.Keep(j.mem, j.To.Key.Name, j.Cmd.Args)
}

// IsGivenUp reports whether the job must not run any more, because its client may have a timeout.
// It first excuses the time behind slow work.
func (j *Job) IsGivenUp() bool {
	now := time.Now()
	j.AllowProgress(now)
	isLate := !j.To.Deadline.MayBegin(now) || j.signs.IsGivenUp()
	return isLate && j.c.node.KeepsRule(term.Deadline) || j.c.node.IsAbandoned(j.Sending)
}

// BelongsElsewhere reports whether the job has to be routed again. Every run asks it once it has the key: a
// write that ran here would overtake the earlier ones of its client that were turned away.
func (j *Job) BelongsElsewhere() bool {
	v := j.c.node.View()
	if v == j.To.View {
		return false
	}
	isTurnedAway := v.Leaving && (j.isForwarded() || j.isShared)
	return isTurnedAway || v.Changed(j.To.Partition, j.To.View)
}

// turnedAway returns the error of a job at a node that is about to stop: another replica runs it as soon as all
// nodes know.
func (j *Job) turnedAway() error {
	if j.req != nil {
		return op.ErrChanging
	}
	return message.ErrMoved
}

// NoteQuorum says that the replicas which the level asks for have acknowledged all that the reply tells.
func (j *Job) NoteQuorum() { j.needs = j.c.node.AfterQuorum() }

// Finish ends a job with its reply, or with an error, and releases it.
func (j *Job) Finish(err error) {
	if w := j.write; w != nil {
		w.err = err // not w.end, which knows nothing of the effects of a batch
		w.enter(writeDone)
		return
	}
	j.answer(err)
}

// answer answers the client or the node that has forwarded the job, or brings the job to another node. Then it
// releases the job.
func (j *Job) answer(err error) {
	if err == nil && !j.hasLevel && j.exceedsLog() {
		j.awaitLevel()
		return
	}
	if err != nil && j.home == nil {
		j.c.node.Redirect(j.To.Partition, j.To.Origin)
	}
	lacksHome := err == message.ErrMoved && j.home == nil
	if lacksHome && j.HasLocalClient() && j.IsMisrouted() {
		err = op.ErrChanging // the next attempt comes after a pause, because the way to the leader has just failed
	}
	switch c, r := j.c, j.req; {
	case r == nil:
		j.answerOrigin(err)
	case err == message.ErrMoved:
		c.node.Metrics.Rerouted.Add(1)
		c.reroute(r, j.To.Key.Name, j.Cmd.Args, j.routeBy(c.node.View()), op.ErrNoQuorum)
	case err != nil && message.IsDiskRefusal(err) && !r.Track.Leave():
		way := j.routeBy(j.To.View)
		way.refused = j.refused | 1<<uint(j.To.View.MemberHere(j.To.Partition))
		c.reroute(r, j.To.Key.Name, j.Cmd.Args, way, err)
	default:
		if err != nil {
			if err = j.retry(err); err == nil {
				break
			}
		}
		c.node.Metrics.Count(err)
		if r.Err, r.Needs = err, j.needs; r.TradesOut {
			r.Out, j.call.Out = j.call.Out, r.Out
		} else {
			r.Out = pieces.Append(r.Out[:0], j.call.Out)
		}
		j.Release()
		r.Track.End()
		r.Done.Complete(r)
		return
	}
	j.Release()
}

// routeBy returns the way of a client's write that goes to another node.
func (j *Job) routeBy(v *quorum.View) route {
	return route{v: v, token: j.To.Key.Token, partition: j.To.Partition, levels: j.To.Levels, now: time.Now(), deadline: j.To.Deadline, attempt: j.Cmd.Attempt}
}

// answerOrigin sends the outcome to the node that has forwarded the write, unless that node's own
// acknowledgement has completed the request there.
func (j *Job) answerOrigin(err error) {
	if err == nil && j.To.OriginPos >= 0 && j.replySent {
		return
	}
	m := j.c.node.GetMessage()
	defer j.c.node.PutMessage(m)
	*m = wire.Message{Kind: wire.WriteReply, ID: j.To.OriginID, Body: j.call.Out, Needs: j.needs}
	if err == message.ErrMoved {
		j.To.View = j.c.node.View() // its epoch tells the other node of the newer ring
	} else {
		j.c.node.Metrics.Count(err)
	}
	if err != nil {
		m.Status, m.Body = message.StatusOf(err), []byte(op.TextOf(err))
		j.refuseFollowers(m.Status)
	} else if j.hasRidden {
		m.Status, m.Body = wire.Ridden, appendHash(m.Body[len(m.Body):], m.Body)
	}
	// When it cannot be sent the connection is gone, and the other node knows.
	_ = j.c.node.Send(j.To.Origin, j.To.View, m)
}

// Release gives a job back for its next use without an answer, and lets go of its key.
func (j *Job) Release() {
	if invariant.Enabled && j.To.View == nil {
		panic("writes: a job is released twice")
	}
	c := j.c
	c.node.Owner.Release(&j.To.Grant)
	j.releaseLongRun()
	if j.holds {
		j.holds = false
		defer c.release(j.To.Key.Token)
	}
	if cap(j.mem) > inflight.MaxKept || cap(j.call.Out) > op.Large { // the reply to a pipeline is often long
		return
	}
	j.To, j.Sending, j.jobState = replicate.Target{}, nodestate.Sending{}, jobState{}
	j.Cmd.Op, j.Cmd.Attempt, j.Cmd.Kept, j.call.Out = nil, lineage.Attempt{}, false, j.call.Out[:0]
	if j.write != nil {
		c.putWrite(j.write)
	} else {
		c.jobs.Put(j)
	}
}
