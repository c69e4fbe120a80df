package writes

import (
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
)

// A request that meets message.ErrExpiring waits, and holds up no other key meanwhile:
//
//	a write         holds its key, which keeps the order of its pipeline, and turns claims away
//	a query         goes back to its client's node, because only few run at a time
//	a transaction   gives up its claims, and runs again; see package txn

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
		c.queues.turnClaimsAway(w.To.Key.Token, time.Now().Add(min(left, 2*LookAtExpiry)))
	}
	w.Keep()
	if id, ok := w.park(); ok {
		c.node.Timers.Set(id, inflight.WakeRing, min(left, LookAtExpiry))
	} else {
		w.enter(w.end(op.ErrChanging))
	}
}

// turnClaimsAway ends the wait of all claims for a key, until a time.
func (q *queues) turnClaimsAway(t ring.Token, until time.Time) {
	st := q.stripe(t)
	st.mu.Lock()
	defer st.mu.Unlock()
	if k := st.keys[t]; k != nil {
		k.expiringUntil = until
		for _, e := range k.waiting {
			if e.claim != nil {
				e.claim.turnAway()
			}
		}
	}
}

// isExpiring reports whether the queue turns claims away. The caller holds the stripe's mu.
func (k *keyQueue) isExpiring() bool { return time.Now().Before(k.expiringUntil) }

// turnAway makes Await or Add fail.
func (l *Claim) turnAway() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.isTurnedAway.Store(true)
	l.wakeLocked()
}
