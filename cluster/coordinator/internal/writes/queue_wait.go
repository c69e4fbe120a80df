package writes

import (
	"time"

	"kvstore/cluster/coordinator/deadline"
	"kvstore/cluster/liveness"
	"kvstore/cluster/ring"
)

// A timeout is for a failure, and waiting behind transactions is none. So that time does not count for the writes
// and claims in a queue. The wait is still bounded, because every claim is.

// MayWait reports whether the time of a job can be extended.
func (j *Job) MayWait() bool { return j.HasLocalClient() || deadline.AwaitsSigns(j.To.Levels.Timeout) }

// Excuse gives a transaction the time back that it has spent behind others. The caller sends its signs.
func (j *Job) Excuse(waited time.Duration) {
	if j.MayWait() {
		j.To.Deadline.Excuse(waited)
	}
}

// AllowProgress moves the deadline of a job that has waited behind work that gets on.
func (j *Job) AllowProgress(now time.Time) {
	if j.hasWaitedLong(now) {
		j.c.node.AllowProgress(&j.To.Deadline, now)
	}
}

func (j *Job) hasWaitedLong(now time.Time) bool {
	return j.c.node.UptimeAt(now)-j.Sending.At > int64(liveness.LongWait)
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
		c.node.Progress.Watch(func(now time.Time) bool { return c.extendWaiting(k, t, now) })
	}
}

// extendWaiting moves the deadlines of the jobs behind a claim. It returns false once no job waits behind one.
func (c *Coordinator) extendWaiting(k *keyQueue, t ring.Token, now time.Time) bool {
	st := c.queues.stripe(t)
	st.mu.Lock()
	defer st.mu.Unlock()
	k.watched = k.holder != nil && len(k.waiting) > 0
	if !k.watched || k.holder.isStuck() || c.node.Options.Stopped() {
		return k.watched
	}
	for _, e := range k.waiting {
		switch j := e.Job; {
		case j == nil, !j.MayWait(), j.IsGivenUp():
		case j.HasLocalClient():
			j.To.Deadline.HeardSign(now)
		default:
			c.node.Progress.Sign(j.Sender(), &j.To.Deadline, now)
		}
	}
	return true
}
