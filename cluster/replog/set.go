package replog

import (
	"slices"
	"sync/atomic"

	"kvstore/cluster/ring"
)

// Set is the logs of a node. A nil Set has none, and the zero Set none yet.
type Set struct{ all atomic.Pointer[[]*Log] }

// All returns the logs. The caller must not change the slice.
func (s *Set) All() []*Log {
	if s == nil {
		return nil
	}
	if all := s.all.Load(); all != nil {
		return *all
	}
	return nil
}

// Of returns the log of a partition, or nil if this node has none. It takes no lock. A partition gets its log before
// requests go by the ring that has it. The node keeps it when it is no replica any more.
func (s *Set) Of(p ring.Partition) *Log {
	for _, l := range s.All() {
		if l.o.Partition == p {
			return l
		}
	}
	return nil
}

// OfReplica is Of for a caller that needs the store of a replica.
func (s *Set) OfReplica(p ring.Partition) *Log {
	if l := s.Of(p); l != nil && l.Status().IsReplica {
		return l
	}
	return nil
}

// Add adds a log. Only one goroutine may call it at a time.
func (s *Set) Add(l *Log) { s.all.Store(new(append(slices.Clip(s.All()), l))) }

// EndTurn is Log.EndTurn for all logs.
func (s *Set) EndTurn(mayGather bool) (all Ending) {
	for _, l := range s.All() {
		end := l.EndTurn(mayGather)
		all.HasEndedWaits, all.IsGathering = all.HasEndedWaits || end.HasEndedWaits, all.IsGathering || end.IsGathering
	}
	return all
}
