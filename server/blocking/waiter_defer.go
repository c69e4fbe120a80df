package blocking

import (
	"time"

	"kvstore/cluster/pubsub"
)

// Redis serves the clients of a key one after another, so each finds the key as the earlier ones have left it. A waiter
// that meets earlier clients at a key with elements does not know that yet. If it went on, it could take the element of
// one of them, or take from a later key while this one keeps an element. So it defers: it ends its pass, and makes
// another one when it is woken, or after yieldPoll.

// maxDeferral bounds the wait for earlier clients that do not get fewer, such as those of a paused node. It leaves time
// for a pass before the timeout of an overdue waiter.
const maxDeferral = maxOverdue / 2

// deferral is the wait of a waiter for earlier clients.
type deferral struct {
	since  time.Time // zero unless this pass or the last one has met any
	fewest int       // of them, since then
	hasMet bool      // in this pass
}

// meet notes earlier clients, and reports whether the waiter defers to them.
func (d *deferral) meet(ahead int) bool {
	if d.since.IsZero() || ahead < d.fewest {
		d.since, d.fewest = time.Now(), ahead
	}
	d.hasMet = true
	return d.lasts()
}

func (d *deferral) lasts() bool { return !d.since.IsZero() && time.Since(d.since) < maxDeferral }

func (d *deferral) endPass() {
	if !d.hasMet {
		d.since = time.Time{}
	}
	d.hasMet = false
}

// defers reports whether the pass ends at a key that has elements and earlier clients. hasEnough says that the elements
// suffice for all. A first pass never defers, or a few items in one key would hold up the backlog of all later ones.
func (w *waiter) defers(hasEnough bool) bool {
	isOutOfTurn := w.key < w.lastOpen // it would go on to a later key
	if hasEnough {
		isOutOfTurn = w.place != nil && (w.polls || len(w.Keys) > 1)
	}
	return isOutOfTurn && w.deferral.meet(w.ahead)
}

// findLastOpen returns the index of the last key for which no other client of this node waits longer, or 0.
func (w *waiter) findLastOpen() int {
	for i := len(w.Keys) - 1; i > 0; i-- {
		if _, behind := w.placeAt(i); !behind {
			return i
		}
	}
	return 0
}

// placeAt returns how many clients have waited longer for a key, and whether one of them is at this node.
func (w *waiter) placeAt(i int) (ahead int, behind bool) {
	place := w.place
	if w.standsAside() { // all clients of the queue are ahead
		place = nil
	}
	return w.session.server.Hub.Ahead(pubsub.QueueOf(w.session.client.DB, w.Keys[i], w.Sorted), place)
}
