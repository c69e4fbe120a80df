package replog

import (
	"fmt"
	"slices"
	"sync/atomic"

	"kvstore/cluster/ring"
)

// Set is the logs of a node. They share its turns, its ticks and its Limits. A nil Set has none, and the zero Set none yet.
type Set struct {
	logs atomic.Pointer[logs]
	// due has the logs that have something to do in the next turn, and restless those that need the next tick.
	due, restless          partitions
	ticks                  atomic.Uint64
	applier                sharedApplier
	tailBytes, missedBytes atomic.Int64 // of all logs
	// pieceStreams has a bit for each stream that a prepared entry uses.
	pieceStreams atomic.Uint64
	// adopted is the number of partitions by which the whole node goes, and fence the epoch of Fence.
	adopted atomic.Int32
	fence   atomic.Uint64
}

// logs is never changed in place.
type logs struct{ all, byPartition []*Log }

func (ls logs) of(p ring.Partition) *Log {
	if int(p) < len(ls.byPartition) {
		return ls.byPartition[p]
	}
	return nil
}

// add is for logs that nobody reads yet.
func (ls *logs) add(l *Log) {
	ls.byPartition = append(ls.byPartition, make([]*Log, max(int(l.o.Partition)+1-len(ls.byPartition), 0))...)
	ls.all, ls.byPartition[l.o.Partition] = append(ls.all, l), l
}

func (s *Set) load() logs {
	if s != nil {
		if present := s.logs.Load(); present != nil {
			return *present
		}
	}
	return logs{}
}

// All returns the logs. The caller must not change the slice.
func (s *Set) All() []*Log { return s.load().all }

// Replicas returns the logs of the partitions of which this node is a replica.
func (s *Set) Replicas() []*Log {
	return slices.DeleteFunc(slices.Clone(s.All()), func(l *Log) bool { return !l.Status().IsReplica })
}

// Of returns the log of a partition, or nil if this node has none. It takes no lock. A partition gets its log before
// requests go by the ring that has it. The node keeps it when it is no replica any more.
func (s *Set) Of(p ring.Partition) *Log { return s.load().of(p) }

// OfReplica is Of for a caller that needs the store of a replica.
func (s *Set) OfReplica(p ring.Partition) *Log {
	if l := s.Of(p); l != nil && l.Status().IsReplica {
		return l
	}
	return nil
}

// Follow gives the logs a ring with some partitions, before requests go by it. optionsOf returns the same for each of them, but for
// Partition, Target, IsDue and IsEntrant. Follow opens each log that is due, that the store has, or that is the heir of another. Their
// goroutines run until Options.Work is cancelled. Only one goroutine may call Follow at a time. Adopted has to follow.
func (s *Set) Follow(partitions int, optionsOf func(ring.Partition) Options) error {
	was := s.load()
	next, streams := &logs{slices.Clone(was.all), slices.Clone(was.byPartition)}, optionsOf(0).DB.Streams()
	if len(was.all) == 0 {
		if err := dropOldPieces(optionsOf(0).DB, streams); err != nil {
			return fmt.Errorf("drop the pieces of long entries: %w", err)
		}
	}
	for p := range ring.Partition(partitions) {
		if was.of(p) != nil {
			continue
		}
		o, isHeir := optionsOf(p), next.isHeir(p)
		stream, isStored := streams[uint16(p)]
		if isNeeded := o.IsDue || isHeir || isStored; !isNeeded && !exists(o.DB, p) {
			continue
		}
		l, err := s.newLog(o, stream, isHeir)
		if err != nil {
			return fmt.Errorf("load the replicated log of partition %d: %w", p, err)
		}
		next.add(l)
	}
	if err := s.start(next); err != nil {
		return err
	}
	for _, l := range was.all {
		l.SetTarget(optionsOf(l.o.Partition).Target)
	}
	return nil
}

// start replaces the logs by some that have further ones.
func (s *Set) start(next *logs) error {
	before := len(s.All())
	if len(next.all) == before {
		return nil
	}
	o := &next.all[before].o
	if err := o.DB.Sync(); err != nil { // a replica counts all that it has found as stored
		return fmt.Errorf("flush the replicated logs: %w", err)
	}
	s.logs.Store(next)
	for _, l := range next.all[before:] {
		o.Work.TryGo(l.runApplier)
		o.Work.TryGo(l.runDriver)
		o.Work.TryGo(l.runMender)
	}
	if before == 0 {
		s.applier.wake = make(chan struct{}, 1)
		o.Work.TryGo(func() { s.runTicks(o) })
		o.Work.TryGo(func() { s.runApplier(o) })
	}
	return nil
}

// Review says that the tenure of a partition may have changed. Otherwise its log notices that with its next tick. A turn has to end afterwards.
func (s *Set) Review(p ring.Partition) {
	if l := s.Of(p); l != nil {
		l.markDue()
	}
}

// EndTurn is Log.EndTurn for all logs that have something to do.
func (s *Set) EndTurn(mayGather bool) (all Ending) {
	if s == nil {
		return all
	}
	for l := range s.load().among(&s.due) {
		end := l.EndTurn(mayGather)
		all.HasEndedWaits, all.IsGathering = all.HasEndedWaits || end.HasEndedWaits, all.IsGathering || end.IsGathering
	}
	return all
}

func (l *Log) isDue() bool { return l.set.due.has(l.o.Partition) }

// markDue gives the next EndTurn something to do.
func (l *Log) markDue() { l.set.due.set(l.o.Partition, true) }

// clearDue comes before a round looks at what there is to do.
func (l *Log) clearDue() { l.set.due.set(l.o.Partition, false) }
