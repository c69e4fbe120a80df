package spare

import (
	"maps"
	"sync"
	"time"

	"kvstore/cluster/ring"
)

// AllowedFor is how long AllowStops holds. It ends by itself, so that a forgotten call does not disarm later rollouts.
const AllowedFor = 15 * time.Minute

// request is what a member says when it asks for a standing, in JSON.
type request struct {
	Stops bool // the sender wants to stop
	Allow bool // an operator has called AllowStops
}

// words remembers what members and operators have said about stops. A member that has gone cannot be asked again.
type words struct {
	mu           sync.Mutex
	isWaiting    bool                 // guarded by mu: this node wants to stop
	stops        map[ring.NodeID]bool // guarded by mu; see survey.stopping
	allowedUntil time.Time            // guarded by mu
}

func (w *words) hear(from ring.NodeID, q request) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.stops == nil {
		w.stops = map[ring.NodeID]bool{}
	}
	if q.Stops {
		w.stops[from] = w.isWaiting
	}
	if q.Allow {
		w.allowedUntil = time.Now().Add(AllowedFor)
	}
}

func (w *words) forget(id ring.NodeID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.stops, id)
}

func (w *words) beginWait() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.isWaiting = true
}

func (w *words) stopping() map[ring.NodeID]bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return maps.Clone(w.stops)
}

func (w *words) isAllowed() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return time.Now().Before(w.allowedUntil)
}
