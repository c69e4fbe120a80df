package sentinel

import (
	"maps"
	"slices"
)

const (
	// repeats is how often each peer is sent a new greeting. An answer with the old one may overtake the first.
	repeats = 2
	// inTurn is how many of the peers that answer are greeted with each tick in any case, and how many of
	// the others. So a cluster of three greets all.
	inTurn = 2
	// quietTicks lie between those greetings while all peers answer, and no client is connected.
	quietTicks = 8
)

// due returns the peers to greet with this tick. The caller holds mu.
func (s *Server) due() (ids []uint64) {
	if s.said != s.self {
		s.said = s.self
		clear(s.greeted)
	}
	maps.DeleteFunc(s.greeted, func(id uint64, _ int) bool { return !slices.Contains(s.outlook.Peers, id) })
	needsWitnesses := s.lacksMaster() && !s.isLossConfirmed()
	var answering, silent []uint64
	for _, id := range s.outlook.Peers {
		switch _, answers := s.peers[id]; {
		case s.greeting[id]:
		case s.greeted[id] < repeats, needsWitnesses && !s.witnesses[id]:
			ids = append(ids, id)
		case answers:
			answering = append(answering, id)
		default:
			silent = append(silent, id)
		}
	}
	if s.quiet++; len(s.conns) == 0 && len(silent) == 0 && s.quiet < quietTicks {
		return ids
	}
	s.turn, s.quiet = s.turn+1, 0
	for _, group := range [][]uint64{answering, silent} {
		for i := range min(inTurn, len(group)) {
			ids = append(ids, group[(s.turn*inTurn+i)%len(group)])
		}
	}
	return ids
}

// lacksMaster reports whether the last answer for any name is a peer that is lost. The caller holds mu.
func (s *Server) lacksMaster() bool {
	for _, m := range s.masters {
		if _, reached := s.peers[m.ID]; !reached && m.ID != s.self.ID {
			return true
		}
	}
	return false
}
