package replog

import (
	"fmt"
	"math/bits"
	"slices"
	"sync/atomic"
	"time"

	"kvstore/cluster/ring"
)

// Set is the logs of a node. They share its turns, its ticks and its Limits. A nil Set has none, and the zero Set none yet.
type Set struct {
	logs atomic.Pointer[logs]
	// due has a bit for each partition whose log has something to do in the next turn.
	due       [ring.Slots / 64]atomic.Uint64
	tailBytes atomic.Int64 // of all logs
}

// logs is never changed in place.
type logs struct{ all, byPartition []*Log }

var noLogs logs

func (s *Set) load() *logs {
	if s != nil {
		if present := s.logs.Load(); present != nil {
			return present
		}
	}
	return &noLogs
}

// All returns the logs. The caller must not change the slice.
func (s *Set) All() []*Log { return s.load().all }

// Replicas returns the logs of the partitions of which this node is a replica.
func (s *Set) Replicas() []*Log {
	return slices.DeleteFunc(slices.Clone(s.All()), func(l *Log) bool { return !l.Status().IsReplica })
}

// Of returns the log of a partition, or nil if this node has none. It takes no lock. A partition gets its log before
// requests go by the ring that has it. The node keeps it when it is no replica any more.
func (s *Set) Of(p ring.Partition) *Log {
	if byPartition := s.load().byPartition; int(p) < len(byPartition) {
		return byPartition[p]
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

// Open loads the logs of some partitions, or begins new ones. They differ only in Partition, Target and IsEntrant. Their goroutines run
// until Options.Work is cancelled. Only one goroutine may call Open at a time. After an error the set is unchanged.
func (s *Set) Open(options ...Options) error {
	if len(options) == 0 {
		return nil
	}
	was, o := s.load(), &options[0]
	next, streams := &logs{slices.Clone(was.all), slices.Clone(was.byPartition)}, o.DB.Streams()
	for _, o := range options {
		l, err := s.newLog(o, streams[uint16(o.Partition)])
		if err != nil {
			return fmt.Errorf("load the replicated log of partition %d: %w", o.Partition, err)
		}
		next.byPartition = append(next.byPartition, make([]*Log, max(int(o.Partition)+1-len(next.byPartition), 0))...)
		next.all, next.byPartition[o.Partition] = append(next.all, l), l
	}
	if err := o.DB.Sync(); err != nil { // a replica counts all that it has found as stored
		return fmt.Errorf("flush the replicated logs: %w", err)
	}
	s.logs.Store(next)
	for _, l := range next.all[len(was.all):] {
		o.Work.TryGo(l.runApplier)
		o.Work.TryGo(l.runDriver)
		o.Work.TryGo(l.runMender)
	}
	if len(was.all) == 0 {
		o.Work.TryGo(func() { s.runTicks(o) })
	}
	return nil
}

// runTicks lets all logs share the turn of each tick.
func (s *Set) runTicks(o *Options) {
	ticker := time.NewTicker(tickEvery)
	defer ticker.Stop()
	for {
		select {
		case <-o.Work.Done():
			return
		case <-ticker.C:
		}
		if !o.Work.AwaitRunning(o.Stopped) {
			return
		}
		for _, l := range s.All() {
			l.tick()
		}
		o.EndTurn()
	}
}

// Review says that the tenure of a partition may have changed. Otherwise its log notices that with the next tick. A turn has to end afterwards.
func (s *Set) Review(p ring.Partition) {
	if l := s.Of(p); l != nil {
		l.markDue()
	}
}

// EndTurn is Log.EndTurn for all logs that have something to do.
func (s *Set) EndTurn(mayGather bool) (all Ending) {
	byPartition := s.load().byPartition
	for first := 0; first < len(byPartition); first += 64 {
		for word := s.due[first/64].Load(); word != 0; word &= word - 1 {
			if p := first + bits.TrailingZeros64(word); p < len(byPartition) && byPartition[p] != nil {
				end := byPartition[p].EndTurn(mayGather)
				all.HasEndedWaits, all.IsGathering = all.HasEndedWaits || end.HasEndedWaits, all.IsGathering || end.IsGathering
			}
		}
	}
	return all
}

// dueBit returns the place of a log in Set.due.
func (l *Log) dueBit() (word *atomic.Uint64, mask uint64) {
	return &l.set.due[l.o.Partition/64], 1 << (l.o.Partition % 64)
}

func (l *Log) isDue() bool {
	word, mask := l.dueBit()
	return word.Load()&mask != 0
}

// markDue gives the next EndTurn something to do.
func (l *Log) markDue() {
	if word, mask := l.dueBit(); word.Load()&mask == 0 { // a store would take the cache line from the other loops
		word.Or(mask)
	}
}

// clearDue comes before a round looks at what there is to do.
func (l *Log) clearDue() {
	word, mask := l.dueBit()
	word.And(^mask)
}
