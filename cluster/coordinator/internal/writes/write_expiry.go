package writes

import (
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/op"
)

// A request that meets message.ErrExpiring waits, and holds up no other key meanwhile:
//
//	a write         holds its key, which keeps the order of its pipeline, and turns claims and queries away
//	a query         goes back to its client's node, because only few run at a time
//	a transaction   gives up its claims, and runs again; see package txn
//
// Each of them tells its client's session, so that it no longer counts as work under way; see op.NoteIdle.

// errTurnedAway ends a query whose key is held by such a write.
var errTurnedAway = op.Internal("a write waits for the end of the key")

// LookAtExpiry is how often such a request runs again. A ping may end its wait early.
const LookAtExpiry = 16 * time.Millisecond

// awaitExpiry enters the state expiring.
func (w *writeOp) awaitExpiry() {
	c := w.c
	left, isBrief := w.runner.Doubt()
	if !isBrief {
		c.node.Progress.Moved() // so the wait counts towards no timeout
		if w.onlyReads {
			w.enter(w.end(message.ErrExpiring))
			return
		}
		c.node.Owner.Release(&w.To.Grant)
		w.NoteIdle()
		for _, query := range c.queues.noteExpiring(w, time.Now().Add(min(left, 2*LookAtExpiry))) {
			query.resume() // the queue turns it away now
		}
	}
	w.Keep()
	if id, ok := w.park(); ok {
		c.node.Timers.Set(id, inflight.WakeRing, min(left, LookAtExpiry))
	} else {
		w.enter(w.end(op.ErrChanging))
	}
}

// NoteIdle tells the client's session, once, that the job only waits for time to pass.
func (j *Job) NoteIdle() {
	if j.isIdle {
		return
	}
	if j.isIdle = true; j.HasLocalClient() {
		op.NoteIdle(j.req)
	} else if j.To.OriginID != 0 {
		j.c.node.Progress.TellIdle(j.Sender())
	}
}

// noteIdle passes on the NoteIdle of the soft primary.
func (f *forwardOp) noteIdle(id uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.id != id {
		return
	}
	if d, ok := f.req.Done.(*delegated); ok {
		d.w.NoteIdle()
	} else {
		op.NoteIdle(f.req)
	}
}

func (j *Job) isStrictQuery() bool { return j.write != nil && j.write.onlyReads && j.To.Strict }

// noteExpiring lets only idle writes wait behind w, until a time. It returns the queries that have left the queue.
func (q *queues) noteExpiring(w *writeOp, until time.Time) (queries []*Job) {
	if !w.holds {
		return nil
	}
	st := q.stripe(w.To.Key.Token)
	st.mu.Lock()
	defer st.mu.Unlock()
	k := st.keys[w.To.Key.Token]
	k.expiringUntil = until
	staying := k.waiting[:0]
	for _, e := range k.waiting {
		switch {
		case e.claim != nil:
			e.claim.turnAway()
		case e.Job.isStrictQuery():
			q.uncount(e.Job)
			queries = append(queries, e.Job)
			k.beforeRead, k.covered = 0, 0 // they count places
			continue
		default:
			e.Job.NoteIdle()
		}
		staying = append(staying, e)
	}
	k.waiting = staying
	return queries
}

// isExpiring reports whether the queue turns claims and queries away. The caller holds the stripe's mu.
func (k *keyQueue) isExpiring() bool { return time.Now().Before(k.expiringUntil) }

// turnAway makes Await or Add fail.
func (l *Claim) turnAway() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.isTurnedAway.Store(true)
	l.wakeLocked()
}
