package writes

import (
	"time"

	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
)

// Arrival says how a transaction has come to the node that runs it.
type Arrival uint8

const (
	Keyless  Arrival = iota // it declares no key, and stays at its client's node
	Routed                  // this node was chosen as the soft primary of its key
	Dequeued                // likewise, and the queue of that key runs it, so no other write can pass it
)

// submitKeyless begins a transaction that declares no key.
func (c *Coordinator) submitKeyless(v *quorum.View, r *op.Request) {
	levels, timeout := c.node.LevelsAndTimeout(r.Effective, true)
	j, now := c.getJob(v, replica.Key{}, r.Op, r.Args, levels), time.Now()
	j.req, j.Cmd.Kept, j.Cmd.Began, j.To.Deadline = r, r.NoCopy, now, c.node.Deadline(now, timeout, levels.Limit)
	r.Submitted = c.node.UptimeAt(now)
	j.Sending = nodestate.SendingOfClient(r)
	j.Cmd.Attempt, j.home = c.attemptOf(v, r, levels, now), new(replica.Key)
	r.Track.Pin()
	c.node.NoticePause(now)
	j.transact(Keyless)
}

// transact hands a transaction to the layer above.
func (j *Job) transact(from Arrival) {
	if j.c.Programs() == nil {
		j.Finish(j.turnedAway())
		return
	}
	if from != Keyless && j.IsMisrouted() {
		j.Finish(j.c.node.NotLeader())
		return
	}
	j.c.txns.Transact(j, from)
}

// ForGroup returns the job of a run that j shares with other transactions. It has no client, and begins no run
// after half of j's timeout. The caller releases it.
func (j *Job) ForGroup() *Job {
	shared := j.c.getJob(j.To.View, j.To.Key, op.Transaction, nil, j.To.Levels)
	shared.req, shared.isShared, shared.Cmd.Began = new(op.Request), true, time.Now()
	shared.To.Deadline = j.c.node.Deadline(shared.Cmd.Began, j.To.Levels.Timeout/2, j.To.Levels.Limit)
	return shared
}

// Reply returns the reply so far. The next one may reuse its memory.
func (j *Job) Reply() []byte { return j.call.Out }

// SetReply sets the reply that Finish sends. The job keeps its memory.
func (j *Job) SetReply(reply []byte) { j.call.Out, j.hasRidden = reply, false }

// NoteReplySent says that the client's node has got the reply with the effects.
func (j *Job) NoteReplySent() { j.replySent = true }

// RaiseToStrict lets the next run of a transaction make all its keys strict. Only strict keys wait for the
// entries that a new leader inherits.
func (j *Job) RaiseToStrict() {
	j.To.Levels, j.To.OriginPos = quorum.RaiseToStrict(j.To.Levels, j.To.View.Placements[j.To.Partition].N), -1
}
