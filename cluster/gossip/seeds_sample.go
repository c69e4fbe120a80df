package gossip

import (
	"errors"
	"math/rand/v2"
	"slices"
)

// Each address that answers exchanges its whole list of members. If all nodes asked all addresses, the bytes of a round
// would grow with the third power of their number. So the cluster searches as a whole, and gossip spreads what one
// node finds. Up to so many nodes, each asks all.
const searchers = 3

// sample decides which addresses a node asks in a round.
type sample struct {
	living, dead []string // the addresses of the other members
}

func (m *Members) sample() (s sample) {
	self := m.delegate.local().NodeID
	for id, other := range m.delegate.snapshot() {
		if other.Alive && id != self {
			s.living = append(s.living, other.Gossip)
		}
	}
	s.dead = m.delegate.deadAddrs()
	return s
}

// odds returns the chance that an address is asked. In the whole cluster, searchers nodes ask searchers living members
// each, and as many nodes ask each dead one. Any other address may be the only way to a new member.
func (s sample) odds(addr string) float64 {
	searches := searchers / float64(len(s.living)+1)
	switch {
	case slices.Contains(s.living, addr):
		return searches * searches
	case slices.Contains(s.dead, addr):
		return searches
	}
	return 1
}

// spares draws whether a round leaves an address out, and then gives it the answer that it is likely to have.
// Earlier answers of the round count, since one of them may have told of all members.
func (m *Members) spares(a *SeedAnswer) bool {
	s := m.sample()
	if odds := s.odds(a.Addr); odds >= 1 || rand.Float64() < odds {
		return false
	}
	if slices.Contains(s.living, a.Addr) {
		return true
	}
	a.err = &seedError{absent, errors.New("gossip takes it for dead")}
	for _, last := range m.SeedAnswers() {
		if last.Addr == a.Addr && !last.Accepts() {
			a.err, a.isNew = last.err, last.isNew
		}
	}
	return true
}
