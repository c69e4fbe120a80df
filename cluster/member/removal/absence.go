package removal

import (
	"sync"
	"time"

	"kvstore/cluster/ring"
)

// absences counts how long members are dead. It adds up ticks instead of reading a clock, so a
// pause of this process does not count.
type absences struct {
	mu      sync.Mutex
	deadFor map[ring.NodeID]time.Duration // guarded by mu
}

// tick lets time pass. Without a living majority all counts begin again: this node may be the one
// that is cut off, and after an outage the last member to return needs its time too.
func (a *absences) tick(r *ring.Ring, passed time.Duration, dead func(ring.NodeID) bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	before := a.deadFor
	a.deadFor = make(map[ring.NodeID]time.Duration)
	if halfOfVoters(r, dead) {
		return
	}
	for i := range r.Members {
		if m := &r.Members[i]; m.State != ring.Removed && dead(m.ID) {
			a.deadFor[m.ID] = 0
			if d, was := before[m.ID]; was {
				a.deadFor[m.ID] = d + passed
			}
		}
	}
}

// end notes that a member is back.
func (a *absences) end(id ring.NodeID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.deadFor, id)
}

// atLeast returns the members that have been dead for a time or longer.
func (a *absences) atLeast(d time.Duration) (ids []ring.NodeID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for id, deadFor := range a.deadFor {
		if deadFor >= d {
			ids = append(ids, id)
		}
	}
	return ids
}

// halfOfVoters reports whether a condition holds for so many voters that the others are no majority.
func halfOfVoters(r *ring.Ring, holds func(ring.NodeID) bool) bool {
	voters, n := r.Voters(), 0
	for _, id := range voters {
		if holds(id) {
			n++
		}
	}
	return 2*n >= len(voters)
}
