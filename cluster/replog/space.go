package replog

import (
	"fmt"
	"sync/atomic"

	"kvstore/cluster/raft"
	"kvstore/cluster/replica/engine"
	"kvstore/cluster/rpc/wire"
	"kvstore/storage"
)

// One refused entry would block all later deletions. So a full disk takes each entry, from its reserve, and the leader
// refuses growth before it has an index: while no majority has space, only writes that free some are proposed.
//
// A full follower beside such a majority keeps half of its reserve for deletions. Then it is spent, and ignores the leader
// until that refuses growth. It jumps over what it has missed.
//
// Each message tells of the sender's space by two flags, and a replica repeats them with each tick.
const (
	flagFull  = wire.Refuses // at a leader: it refuses growth
	flagSpent = wire.Abstains

	// spaceTicks is for how many ticks a peer's flags hold.
	spaceTicks = 5
)

var errMajorityFull = fmt.Errorf("%w: at most replicas of the key", storage.ErrFull)

// space is what is known of the disk of a replica.
type space struct {
	isFull, isSpent atomic.Bool
	ticks           atomic.Int32 // of a peer: since its last message with a flag
}

// spaceFlags returns those of this replica's messages.
func (l *Log) spaceFlags() (flags wire.Flags) {
	if l.space.isFull.Load() || l.refusesGrowth.Load() && l.campaignTerm() != 0 {
		flags |= flagFull
	}
	if l.space.isSpent.Load() {
		flags |= flagSpent
	}
	return flags
}

// noteSpaceOf takes the flags of a peer's message.
func (l *Log) noteSpaceOf(p *peer, flags wire.Flags) {
	s, isFull, isSpent := &p.space, flags&flagFull != 0, flags&flagSpent != 0
	if isFull {
		s.ticks.Store(0)
	}
	if isFull != s.isFull.Load() || isSpent != s.isSpent.Load() {
		s.isFull.Store(isFull)
		s.isSpent.Store(isSpent)
		l.countSpace()
	}
}

// ignores reports whether the replica drops a message, because it lacks the space or the memory. The caller holds mu.
func (l *Log) ignores(m *raft.Message, from *peer) bool {
	isSpent := l.space.isSpent.Load() && !from.space.isFull.Load()
	return m.Type == raft.MsgAppend && (isSpent || len(m.Entries) > 0 && l.isSwamped())
}

// noteFull follows a write that has needed the reserve.
func (l *Log) noteFull(size int) {
	if l.space.isFull.Store(true); !l.o.DB.Borrow(size) {
		l.space.isSpent.Store(true)
	}
}

// reviewSpace comes before each tick. It reports whether the peers have to hear this replica's flags.
func (l *Log) reviewSpace() bool {
	before, isFull := l.spaceFlags(), l.o.DB.WriteError() != nil
	if l.space.isFull.Store(isFull); !isFull {
		l.space.isSpent.Store(false)
	}
	for _, p := range l.roster.Load().all {
		if p.space.isFull.Load() && p.space.ticks.Add(1) > spaceTicks {
			l.noteSpaceOf(p, 0)
		}
	}
	l.countSpace()
	return before|l.spaceFlags() != 0
}

// countSpace decides whether a leader refuses growth. A full disk of its own does that anyway.
func (l *Log) countSpace() {
	withSpace, someAreFull, someAreSpent := 1, false, false
	followers := l.named()
	for _, p := range followers {
		if p.space.isFull.Load() {
			someAreFull, someAreSpent = true, someAreSpent || p.space.isSpent.Load()
		} else if l.o.Transport.Reaches(p.id) {
			withSpace++
		}
	}
	refuses := someAreFull && 2*withSpace <= len(followers)+1
	if someAreSpent && (refuses || l.space.isFull.Load()) { // the tail has growth for which that replica has no room
		l.mu.Lock()
		l.trim(0)
		l.mu.Unlock()
	}
	l.refusesGrowth.Store(refuses)
}

// growthError implements replica.LogOptions.GrowthError.
func (l *Log) growthError() error {
	if l.refusesGrowth.Load() {
		return engine.Error(errMajorityFull)
	}
	return nil
}
