package replog

import (
	"iter"
	"math/bits"

	"kvstore/cluster/raft"
	"kvstore/cluster/ring"
)

// A doubling gives the upper half of a partition a new log, the heir of the one that had both halves, its origin. Package raft has
// the rules. This file connects the two logs of a node. The mutex of an heir comes before that of its origin.

// partitionsAtBirth returns the number of partitions after the doubling that makes one, and originOf the partition that it is a half of.
func partitionsAtBirth(p ring.Partition) int { return 1 << bits.Len16(uint16(p)) }

func originOf(p ring.Partition) ring.Partition { return p - ring.Partition(partitionsAtBirth(p)/2) }

// isHeir reports whether one of the logs has had the keys of a partition.
func (ls *logs) isHeir(p ring.Partition) bool {
	origin := ls.of(originOf(p))
	return p > 0 && origin != nil && origin.firstPartitions < partitionsAtBirth(p)
}

// halves yields the logs of the partitions that doublings have divided from this one. Their own halves are not among them.
func (l *Log) halves(yield func(*Log) bool) {
	present := l.set.load()
	for half := partitionsAtBirth(l.o.Partition); half < len(present.byPartition); half *= 2 {
		if heir := present.of(l.o.Partition + ring.Partition(half)); heir != nil && !yield(heir) {
			return
		}
	}
}

// descendants yields the logs of all keys that this one had with so many partitions, apart from itself.
func (l *Log) descendants(partitions int) iter.Seq[*Log] {
	return func(yield func(*Log) bool) {
		present := l.set.load()
		for p := int(l.o.Partition) + partitions; partitions > 0 && p < len(present.byPartition); p += partitions {
			if heir := present.of(ring.Partition(p)); heir != nil && !yield(heir) {
				return
			}
		}
	}
}

// Adopted follows Follow, once all parts of the node go by its ring. Only then may heirs begin: until then the node may still give
// others their records as those of the origin.
func (s *Set) Adopted(partitions int) {
	s.adopted.Store(int32(partitions))
	for _, l := range s.All() {
		l.inherit()
	}
}

// Fence makes the logs ignore leaders and candidates that go by a ring before an epoch. So once a majority has a ring, no run by an
// older one is committed any more.
func (s *Set) Fence(epoch ring.Epoch) { s.fence.Store(uint64(epoch)) }

// isFenced reports whether a message is ignored. Its sender goes by a ring with an epoch.
func (s *Set) isFenced(m *raft.Message, epoch ring.Epoch) bool {
	return uint64(epoch) < s.fence.Load() && (m.Type == raft.MsgAppend || m.Type == raft.MsgVote)
}

// bequeath lets the heirs of this log begin, if it is time for that. A turn has to end afterwards.
func (l *Log) bequeath() {
	for heir := range l.halves {
		heir.inherit()
	}
}

// inherit lets this log begin, if it is an heir and its time has come. A turn has to end afterwards.
func (l *Log) inherit() {
	partitions, origin := partitionsAtBirth(l.o.Partition), l.set.Of(originOf(l.o.Partition))
	if !l.Status().AwaitsOrigin || origin == nil || int(l.set.adopted.Load()) < partitions {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	origin.mu.Lock()
	defer origin.mu.Unlock()
	state, isDue := origin.node.Bequeath(partitions)
	if !isDue || !l.node.AwaitsOrigin() {
		return
	}
	l.node.Inherit(state)
	l.waits.names.inherit(origin)
	for _, p := range l.named() { // they ask again what this log has ignored
		p.isHelloOwed = true
	}
	l.noteChange()
}

// awaitOrigin follows each tick of an heir that waits.
func (l *Log) awaitOrigin() {
	l.inherit()
	if origin := l.set.Of(originOf(l.o.Partition)); origin != nil && l.Status().AwaitsOrigin && !origin.Status().IsServing {
		origin.CallForLeader()
	}
}

// hasWaitingHeir reports whether the engine has yet to take the state with which an heir begins. Until then the hole of this log
// stands for the upper half too, which no comparison has any more.
func (l *Log) hasWaitingHeir() bool {
	for heir := range l.halves {
		heir.mu.Lock()
		waits := heir.disk.state.AwaitsOrigin
		if heir.mu.Unlock(); waits {
			return true
		}
	}
	return false
}

// openHoleOfHeirs lets the heirs that wait take the records which the applier of this log needs.
func (l *Log) openHoleOfHeirs() {
	for heir := range l.halves {
		if s := heir.Status(); s.AwaitsOrigin {
			if heir.openHoleOfHeirs(); !s.HasHole {
				heir.OpenHole()
			}
		}
	}
}

// describeUndivided is describe for a replica whose log has the keys of one among so many partitions. A hole in any of them counts.
func (l *Log) describeUndivided(partitions int) raft.Copy {
	c := l.describe()
	for heir := range l.descendants(partitions) {
		if s := heir.Status(); s.IsReplica && s.HasHole {
			c.Hole = max(c.Hole, 1)
		}
		c.Edition += heir.describe().Edition
	}
	return c
}

// appliedPartitions returns the number of partitions by the last entry that the store has.
func (l *Log) appliedPartitions() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.node.AppliedPartitions()
}
