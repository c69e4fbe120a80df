// Package hold keeps the requests of a node waiting while the cluster flushes their database.
//
// A flush begins a hold at every node before it chooses its time, and ends them when all nodes have applied it.
// Meanwhile, for the databases of the hold:
//
//   - no command of a client begins (server),
//   - no write of a key gets a timestamp (replica.Replica.WaitForFlush), and
//   - a transaction or a read of several keys that ends is repeated (Set.HasHeldSince).
//
// So each request takes effect wholly before the flush, or wholly after it. A Pause does the like for a snapshot.
//
// All methods may be called concurrently. Those of Set take no lock while nothing is held.
package hold

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kvstore/cluster/ring"
)

// Databases is a set of databases. Those whose numbers differ by 64 share a bit, and are held together.
type Databases uint64

// All has every database.
const All = ^Databases(0)

// Database returns the set with one database.
func Database(db uint8) Databases { return 1 << (db % 64) }

// ID names a hold. Node runs its flush.
type ID struct {
	Node   ring.NodeID
	Number uint64
}

// Mark is a moment in the order of the holds of a Set.
type Mark uint64

// Set is the holds of a node. The zero Set has none.
type Set struct {
	Answered Answered
	Pause    Pause

	held atomic.Uint64 // the Databases of all holds
	ends atomic.Uint64 // the holds that have ended

	mu      sync.Mutex // guards the rest, and orders the changes of these two
	holds   []*hold
	endedAt [64]Mark // by bit of Databases: ends after its last hold
}

type hold struct {
	id    ID
	dbs   Databases
	over  chan struct{}
	lease *time.Timer
}

// Begin begins a hold. If it still stands after its lease, it ends, and lapsed is called.
func (s *Set) Begin(id ID, dbs Databases, lease time.Duration, lapsed func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.holds = append(s.holds, &hold{id, dbs, make(chan struct{}), time.AfterFunc(lease, func() {
		if s.End(id) {
			lapsed()
		}
	})})
	s.held.Or(uint64(dbs))
}

// End ends a hold, and reports whether it stood.
func (s *Set) End(id ID) bool { return s.endIf(func(h *hold) bool { return h.id == id }) }

// EndAllOf ends the holds of a node, and reports whether any stood.
func (s *Set) EndAllOf(node ring.NodeID) bool {
	return s.endIf(func(h *hold) bool { return h.id.Node == node })
}

func (s *Set) endIf(ends func(*hold) bool) (some bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var held Databases
	s.holds = slices.DeleteFunc(s.holds, func(h *hold) bool {
		if !ends(h) {
			held |= h.dbs
			return false
		}
		at := Mark(s.ends.Add(1))
		for db := range uint8(len(s.endedAt)) {
			if h.dbs&Database(db) != 0 {
				s.endedAt[db] = at
			}
		}
		h.lease.Stop()
		close(h.over)
		some = true
		return true
	})
	s.held.Store(uint64(held))
	return some
}

// Over returns nil unless one of some databases is held. Otherwise the channel is closed when one hold has ended.
func (s *Set) Over(dbs Databases) <-chan struct{} {
	if Databases(s.held.Load())&dbs == 0 {
		return nil
	}
	return s.firstOver(dbs)
}

func (s *Set) firstOver(dbs Databases) <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, h := range s.holds {
		if h.dbs&dbs != 0 {
			return h.over
		}
	}
	return nil
}

// All returns a channel for each hold, which is closed at its end.
func (s *Set) All() (over []<-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, h := range s.holds {
		over = append(over, h.over)
	}
	return over
}

// Mark returns the present moment.
func (s *Set) Mark() Mark { return Mark(s.ends.Load()) }

// HasHeldSince reports whether one of some databases is held, or was so after a moment.
func (s *Set) HasHeldSince(m Mark, dbs Databases) bool {
	if isHeld := Databases(s.held.Load())&dbs != 0; isHeld || s.Mark() == m { // an end counts before it clears its bits
		return isHeld
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for db, at := range s.endedAt {
		if at > m && dbs&Database(uint8(db)) != 0 {
			return true
		}
	}
	return false
}
