package owner

import (
	"time"

	"kvstore/cluster/ring"
)

// Where all writes are strict, package election gives and takes the leads, and no node asks for one. Terms refuse a
// node that has missed the end of its lead. So such a lead outlasts pauses and lost connections.

func (t *Table) hasElections() bool { return t.o.HasElections != nil && t.o.HasElections() }

// IsElected reports whether this node has the lead of a partition. Unlike Lead, it is false if the node needs none.
func (t *Table) IsElected(p ring.Partition) bool { return t.at(p).has(leads) }

// elect gives this node the lead without a request.
func (t *Table) elect(now time.Time, s *partition, othersRan bool, a *Actions) {
	if s.state != holding && s.isAt(t.o.Self) && !t.stopped {
		s.othersRan = othersRan
		t.take(now, s, a)
	}
}

// Drain follows the event Deposed, and reports whether no grant is held any more. Those that outlast Patience and the
// time of travel become Lost.
func (t *Table) Drain(now time.Time, p ring.Partition, travel time.Duration) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.at(p)
	return s.state != holding && s.endEras(now, Patience+travel)
}
