package term

import (
	"math/rand/v2"

	"kvstore/cluster/ring"
)

// A majority that has promised a term for a partition has promised it for both halves. So after a doubling the
// upper half begins with the promise, the role and the tenure of the lower one, which keeps its state.

// halve returns the states of a ring with more partitions. It stores each new one before its origin can change.
func (t *Table) halve(wholes []*State, q int) []*State {
	t.size.Store(int32(q))
	states := make([]*State, q)
	for p, w := range wholes {
		w.mu.Lock()
		for i := p + len(wholes); i < q; i += len(wholes) {
			s, d := &State{table: t, part: ring.Partition(i), edition: rand.Uint32(), vote: w.vote}, w.load()
			if t.save(s.part, d) != nil {
				d.Role = Abstains
			} else {
				s.tenure.Store(w.tenure.Load().renewed())
			}
			s.publish(d)
			states[i] = s
		}
		w.tenure.Store(w.tenure.Load().renewed())
		w.edition++
		w.mu.Unlock()
		states[p] = w
	}
	return states
}

// renewed returns another tenure in the same term, which needs a survey. Writes under way can still get their
// majority, but no journal of t stays open.
func (t *Tenure) renewed() *Tenure {
	if t == nil {
		return nil
	}
	next := &Tenure{Term: t.Term, began: t.began, wall: t.wall}
	if t.Swept() {
		next.doubtsFrom.Store(t.doubtsFrom.Load())
		next.swept.Store(true)
	}
	return next
}

// isHalving reports whether the states are those of a larger ring than r. A promise that is made by r may then
// miss the upper half.
func (t *Table) isHalving(r *ring.Ring) bool { return r != nil && int(t.size.Load()) > r.Q }
