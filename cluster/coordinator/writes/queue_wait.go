package writes

import (
	"time"

	"kvstore/cluster/coordinator/backlog"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// A timeout is for a failure, and waiting behind transactions is none. So that time does not count for the writes
// and claims in a queue. The wait is still bounded, because every claim is.

// KeepaliveEvery is how often a node says that a forwarded request still runs. It is well below
// quorum.SilentAfter, so that a node with a long script does not count as silent.
const KeepaliveEvery = 100 * time.Millisecond

// MayWait reports whether keepalives can extend the time of a job. They may be held up on their way, and pings
// show that only after quorum.LapseAfter. The sender must not give up earlier.
func (j *Job) MayWait() bool {
	return j.HasLocalClient() || j.To.Levels.Timeout >= quorum.LapseAfter+KeepaliveEvery
}

// Excuse gives a transaction the time back that it has spent behind others. The caller sends its keepalives.
func (j *Job) Excuse(waited time.Duration) {
	if j.MayWait() {
		j.To.Deadline = j.To.Deadline.Add(waited)
	}
}

// ExcuseBacklog moves the deadline of a job that has waited behind work that gets on; see package backlog.
func (j *Job) ExcuseBacklog(now time.Time) {
	if n := j.c.node; (j.patient || j.HasLocalClient()) && j.hasWaitedLong(now) {
		j.To.Deadline = n.Backlog.Extend(j.Writer().Node, n.TimeAt(j.Sending.At), j.To.Deadline)
	}
}

func (j *Job) hasWaitedLong(now time.Time) bool {
	return j.c.node.UptimeAt(now)-j.Sending.At > int64(backlog.Long)
}

// isMoving reports whether claims get on with a key, or have done so within a time.
func (q *queues) isMoving(t ring.Token, within time.Duration) bool {
	st := q.stripe(t)
	st.mu.Lock()
	defer st.mu.Unlock()
	k := st.keys[t]
	if k == nil {
		return true
	}
	return k.holder != nil && !k.holder.isStuck() || time.Since(k.claimEnded) < within
}

// watchLocked has extendWaiting called while jobs may wait behind a claim. The caller holds the stripe's mu.
func (c *Coordinator) watchLocked(k *keyQueue, t ring.Token) {
	if k.holder != nil && len(k.waiting) > 0 && !k.watched {
		k.watched = true
		time.AfterFunc(KeepaliveEvery, func() { c.node.Tasks.Go(0, func() { c.sendKeepalives(k, t) }) })
	}
}

// sender is a node that waits for the answer to a request.
type sender struct {
	node ring.NodeID
	id   uint64
}

func (c *Coordinator) sendKeepalives(k *keyQueue, t ring.Token) {
	for _, s := range c.extendWaiting(k, t) {
		// When it cannot be sent the connection is gone, and the job counts as abandoned.
		_ = c.node.Send(s.node, c.node.View(), &wire.Message{Kind: wire.WriteReply, ID: s.id, Status: wire.Running})
	}
}

// extendWaiting moves the deadlines of the jobs behind a claim, and returns the senders that have to know.
func (c *Coordinator) extendWaiting(k *keyQueue, t ring.Token) (senders []sender) {
	st := c.queues.stripe(t)
	st.mu.Lock()
	defer st.mu.Unlock()
	k.watched = false
	if c.watchLocked(k, t); !k.watched || k.holder.isStuck() || c.node.Options.Stopped() {
		return nil
	}
	for _, e := range k.waiting {
		j := e.Job
		if j == nil || !j.MayWait() || j.IsGivenUp() {
			continue
		}
		if until := time.Now().Add(quorum.AbandonAfter); until.After(j.To.Deadline) {
			j.To.Deadline = until
		}
		if !j.HasLocalClient() {
			senders = append(senders, sender{j.To.Origin, j.To.OriginID})
		}
	}
	return senders
}
