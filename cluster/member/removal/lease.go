package removal

import (
	"slices"
	"time"
)

// MayBeRemoved reports whether the others may have removed this node without its knowledge. It must
// not answer from its own copies then. Requests call it, so it keeps its result for as long as that
// holds.
//
// The node is safe while it has heard from enough voters within Options.After. Either one of them
// objects to the removal, or they are all absent: too many for checkCopies, or for a majority.
func (m *Remover) MayBeRemoved() bool {
	now := time.Since(m.began)
	if now < time.Duration(m.safeUntil.Load()) {
		return false
	}
	if m.Confirmed() != nil {
		return true
	}
	r := m.o.Ring()
	if r == nil {
		return false // the node is just adopting its first ring
	}
	voters, silences := r.Voters(), []time.Duration{0} // this node comes first
	for _, id := range voters {
		d := m.o.Reach.SinceHeard(id)
		wasSeen := d > 0 || m.o.Calls.Connected(id) // d is also 0 for a node that was never seen
		if id != m.o.Self && wasSeen && d < m.o.After {
			silences = append(silences, max(d, 0))
		}
	}
	others := min(max(r.N/2, 1), (len(voters)-1)/2)
	if len(silences) <= others {
		return true
	}
	slices.Sort(silences)
	m.safeUntil.Store(int64(now + m.o.After - silences[others]))
	return false
}
