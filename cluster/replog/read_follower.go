package replog

import (
	"encoding/binary"
	"slices"

	"kvstore/cluster/raft"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
)

// tokenClasses is so many that few reads wait for an entry on another key, among some hundred unapplied effects.
const tokenClasses = 1 << 12

// touches has, for each class of tokens, the last entry of the log that changes or holds it. Only reads bring it up to date, so
// it costs other replicas nothing. Log.mu guards it.
type touches struct {
	term    vclock.Term
	scanned raft.Index
	last    *[tokenClasses]raft.Index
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
	m.class = classOf(t)
	return m, err
}

// KnownWrites returns a mark that is Done once the store has each write of a key whose reply this node may have passed on. It is
// never Void, and zero if there is nothing to wait for. The applier does not rest beside such reads. A turn has to end afterwards.
func (l *Log) KnownWrites(t ring.Token) Mark {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.applier.hurry()
	applied, last := l.node.Copy().Applied, l.node.Commit()
	if entries, _ := l.node.Since(applied); len(entries) > 0 && entries[len(entries)-1].Term == l.node.Term() {
		switch touch := l.lastTouch(classOf(t)); {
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

func classOf(t ring.Token) uint16 { return uint16(t % tokenClasses) }

// checkKeyRead follows the arrival of the entries up to the read index. The caller holds mu.
func (l *Log) checkKeyRead(m *Mark) Outcome {
	if isDone, _ := l.node.CheckRead(&m.read, l.lastTouch(m.class)); isDone {
		return Done
	}
	l.applier.hurry()
	return Pending
}

// lastTouch returns the last unapplied entry on a class of tokens, or an applied index. The log has an entry of its term, so none
// is cut any more. The caller holds mu.
func (l *Log) lastTouch(class uint16) raft.Index {
	t := &l.waits.touches
	if t.term != l.node.Term() {
		*t = touches{term: l.node.Term(), last: new([tokenClasses]raft.Index)}
	}
	entries, _ := l.node.Since(max(t.scanned, l.node.Copy().Applied))
	for _, e := range entries {
		run, _ := parseEntry(&e, e.Data) // it was checked when it came
		for token := range replica.TokensOf(run.payload) {
			t.last[classOf(token)] = e.Index
		}
		for low := range slices.Chunk(run.held, 2) {
			t.last[classOf(ring.Token(binary.LittleEndian.Uint16(low)))] = e.Index
		}
		t.scanned = e.Index
	}
	return t.last[class]
}
