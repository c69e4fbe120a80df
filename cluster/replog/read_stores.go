package replog

import (
	"encoding/binary"
	"slices"

	"kvstore/cluster/raft"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
)

// A majority of the stores answers a read without a leader, if each of them vouches for the key. Beside sloppy keys every
// request asks that, so a log without unapplied entries answers without its mutex.

// Vouches is raft.Node.Vouches, and reports whether the store has all entries on a key. The caller reads that store afterwards.
func (l *Log) Vouches(epoch ring.Epoch, t ring.Token) (vouches, isApplied bool) {
	if l.IsIdle(epoch) {
		return true, true
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if isApplied = !l.hasUnapplied(t); !isApplied {
		l.applier.hurry()
	}
	return l.node.Vouches(epoch), isApplied
}

// IsIdle reports whether Vouches has two positive answers for each key. It takes no lock.
func (l *Log) IsIdle(epoch ring.Epoch) bool { return l.idleIn.Load() == uint64(epoch)+1 }

// noteIdle is a part of noteChange.
func (l *Log) noteIdle() {
	idleIn, epoch := uint64(0), l.roster.Load().target.Epoch
	if entries, _ := l.node.Unapplied(); len(entries) == 0 && l.node.Vouches(epoch) {
		idleIn = uint64(epoch) + 1
	}
	l.idleIn.Store(idleIn)
}

// hasUnapplied reports whether an entry that the store lacks changes or holds a key. It must not err either way, because a sloppy
// write that meets such an entry makes its key strict. The caller holds mu.
func (l *Log) hasUnapplied(t ring.Token) bool {
	entries, isFinal := l.node.Unapplied()
	if len(entries) > 0 && isFinal {
		last := l.lastTouch(uint32(t))
		entries = entries[:max(last+1, entries[0].Index)-entries[0].Index]
	}
	for i := range slices.Backward(entries) {
		if isOnKey(&entries[i], t) {
			return true
		}
	}
	return false
}

func isOnKey(e *raft.Entry, t ring.Token) bool {
	run, _ := parseEntry(new(raft.Entry), e.Data) // it was checked when it came
	for token := range replica.TokensOf(run.payload) {
		if token == t {
			return true
		}
	}
	for held := range slices.Chunk(run.held, heldSize) {
		if binary.LittleEndian.Uint32(held) == uint32(t) {
			return true
		}
	}
	return false
}

// HasUnapplied reports whether the store lacks any entry of the log.
func (l *Log) HasUnapplied() bool {
	if l.idleIn.Load() != 0 {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	entries, _ := l.node.Unapplied()
	return len(entries) > 0
}

// IsLevel is raft.Node.IsLevel.
func (l *Log) IsLevel(id ring.NodeID) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.node.IsLevel(id)
}
