package replog

import (
	"encoding/binary"
	"slices"

	"kvstore/cluster/raft"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
)

// tokenClasses is so many that few classes have two keys, among some hundred unapplied effects.
const tokenClasses = 1 << 11

// touches has, for each class of tokens, the last entry of the log that changes or holds one of them. Only reads bring it up to date, so
// it costs other replicas nothing. Log.mu guards it.
type touches struct {
	term    vclock.Term
	scanned raft.Index
	last    *[tokenClasses]touch
}

// touch is the last entry on a class of tokens.
type touch struct {
	index raft.Index
	// Unless isMixed is set, all unapplied entries on the class have a token with these low bits.
	low     uint32
	isMixed bool
}

func (t *touches) note(low uint32, index, applied raft.Index) {
	last := &t.last[low%tokenClasses]
	*last = touch{index, low, last.index > applied && (last.isMixed || last.low != low)}
}

// BeginKeyRead returns a mark that is Done once a follower's store has all writes of a key that were acknowledged before the call.
// The caller then reads that store, and drops the result if Status shows a hole afterwards. partitions is that of Admit, and the
// errors are those of Sync.
func (l *Log) BeginKeyRead(t ring.Token, partitions int) (Mark, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.node.IsServing() { // the leader reads its overlay
		return Mark{}, raft.ErrNoLeader
	}
	m, err := l.beginRead(readKey, partitions)
	m.key = uint32(t)
	return m, err
}

// AwaitedLeader returns the leader if a mark of BeginKeyRead waits for its answer, and not for this replica. Otherwise it returns 0.
func (l *Log) AwaitedLeader(m Mark) ring.NodeID {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.disk.refusesWrite || !l.node.AwaitsReadIndex(m.read) {
		return 0
	}
	return l.node.Leader()
}

// KnownWrites returns a mark that is Done once the store has each write of a key whose reply this node may have passed on. It is
// never Void, and zero if there is nothing to wait for. The applier does not rest beside such reads. A turn has to end afterwards.
func (l *Log) KnownWrites(t ring.Token) Mark {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.applier.hurry()
	applied, last := l.node.Copy().Applied, l.node.Commit()
	if entries, isFinal := l.node.Unapplied(); len(entries) > 0 && isFinal {
		switch touch := l.lastTouch(uint32(t)); {
		case touch <= last:
			last = touch
		case !l.node.IsServing(): // the leader's reply may overtake the news of its commit, which a read index hurries
			if _, err := l.beginRead(readKey, l.node.Partitions()); err == nil {
				last = touch
			}
		}
	}
	if last <= applied {
		return Mark{}
	}
	return Mark{reads: readKnown, seen: last}
}

// checkKeyRead follows the arrival of the entries up to the read index. The caller holds mu.
func (l *Log) checkKeyRead(m *Mark) Outcome {
	if isDone, _ := l.node.CheckRead(&m.read, l.lastTouch(m.key)); isDone {
		return Done
	}
	l.applier.hurry()
	return Pending
}

// lastTouch returns an index behind which no entry has a token with some low bits. The log has an entry of its term, so none
// is cut any more. The caller holds mu.
func (l *Log) lastTouch(low uint32) raft.Index {
	t, applied := &l.waits.touches, l.node.Copy().Applied
	if t.last == nil || t.term != l.node.Term() {
		*t = touches{term: l.node.Term(), last: new([tokenClasses]touch)}
	}
	entries, _ := l.node.Since(max(t.scanned, applied))
	for _, e := range entries {
		run, _ := parseEntry(&e, e.Data) // it was checked when it came
		for token := range replica.TokensOf(run.payload) {
			t.note(uint32(token), e.Index, applied)
		}
		for held := range slices.Chunk(run.held, heldSize) {
			t.note(binary.LittleEndian.Uint32(held), e.Index, applied)
		}
		t.scanned = e.Index
	}
	if last := t.last[low%tokenClasses]; last.isMixed || last.low == low {
		return last.index
	}
	return 0
}
