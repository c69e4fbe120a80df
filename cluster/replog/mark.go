package replog

import (
	"kvstore/cluster/raft"
	"kvstore/cluster/vclock"
)

// Mark is what a reply waits for: the commit of an entry, the confirmation of a read, or both. The zero Mark is Done.
// A Mark is a plain value, and needs no release.
type Mark struct {
	term  vclock.Term
	reads readKind
	key   uint32 // the low bits of the token of BeginKeyRead
	// written is the last entry that has to be committed, and seen the last one that a read has seen. Both may be 0.
	written, seen raft.Index
	read          raft.Read
}

// readKind says what a Mark demands of its read.
type readKind uint8

const (
	readNone   readKind = iota
	readNewest          // the term is confirmed, and the seen entries are committed
	readStore           // they are applied too
	readKey             // a follower has applied the entries on one key
	readKnown           // the seen entries are applied, whoever leads
	readLost            // the term had ended before the read could begin
)

// Outcome is what has become of a Mark.
type Outcome uint8

// The outcomes. The last two are final.
const (
	Pending Outcome = iota
	// Done lets the reply leave.
	Done
	// Void says that the command has had no effect and never will, and that its reply must not leave. It may run again.
	Void
)

// MarkOf returns the mark of an entry, at any replica.
func MarkOf(p raft.Position) Mark { return Mark{term: p.Term, written: p.Index} }

// Position returns the last entry that the mark has written. Its index is 0 if there is none.
func (m Mark) Position() raft.Position { return raft.Position{Term: m.term, Index: m.written} }

// IsZero reports whether the mark waits for nothing.
func (m Mark) IsZero() bool { return m.written == 0 && m.reads == readNone }

// Seen adds an entry that the read of BeginRead has seen: its Scratch.Pending.
func (m Mark) Seen(index uint64) Mark {
	m.seen = max(m.seen, raft.Index(index))
	return m
}

// Join returns one mark for m and for that of a later command. If it is Done, both are. If it is Void, both are final,
// and Check tells which of them is Void. Join returns false for marks of different terms, and for that of Sync.
func (m Mark) Join(later Mark) (_ Mark, ok bool) {
	switch {
	case m.IsZero():
		return later, true
	case later.IsZero():
		return m, true
	case m.term != later.term, m.reads > readNewest, later.reads > readNewest:
		return m, false
	}
	// An entry that was proposed after a read confirms it. The reverse does not hold, and the marks do not tell their order.
	if later.reads != readNone && later.read.IsAfter(m.read) {
		m.reads, m.read = later.reads, later.read
	}
	m.written, m.seen = max(m.written, later.written), max(m.seen, later.seen)
	return m, true
}

// BeginRead comes before the leader reads the newest state, through Store. partitions is that of Admit. It fails with raft.ErrNotLeader, or
// raft.ErrNoLeader.
func (l *Log) BeginRead(partitions int) (Mark, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.node.IsServing() {
		return Mark{}, raft.ErrNotLeader
	}
	return l.beginRead(readNewest, partitions)
}

// Sync returns a mark that is Done once this replica's store has all writes that were acknowledged before the call, in its partition
// of the adopted ring. It works at followers too, and fails with raft.ErrNoLeader or raft.ErrHole.
func (l *Log) Sync() (Mark, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.applier.hurry()
	m, err := l.beginRead(readStore, int(l.set.adopted.Load()))
	if m.seen = raft.AnyIndex; m.read.IsAtLeader {
		m.seen = l.lastProposed()
	}
	return m, err
}

// lastProposed returns the end of a serving leader's log, or an applied index. The caller holds mu.
func (l *Log) lastProposed() raft.Index {
	if l.proposed.Term != l.node.Term() {
		return 0
	}
	return l.proposed.Index
}

func (l *Log) beginRead(kind readKind, partitions int) (Mark, error) {
	read, err := l.node.BeginRead(partitions)
	if err != nil {
		return Mark{}, err
	}
	l.markDue()
	l.pace.isHurried = true
	return Mark{term: l.node.Term(), reads: kind, read: read}, nil
}

// Check returns the present outcome of a mark. A read is Void once its term has ended, even if it was Done before.
func (l *Log) Check(m Mark) Outcome {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.check(&m)
}

// check is Check for a caller that holds mu.
func (l *Log) check(m *Mark) Outcome {
	if m.written != 0 {
		switch l.node.Outcome(m.Position()) {
		case raft.Pending:
			return Pending
		case raft.Replaced:
			return Void
		}
	}
	switch m.reads {
	case readNone:
		return Done
	case readLost:
		return Void
	case readKnown:
		if l.node.Copy().Applied < m.seen {
			return Pending
		}
		return Done
	}
	isDone, err := l.node.CheckRead(&m.read, m.seen)
	switch {
	case err != nil:
		return Void
	case !isDone, m.reads == readStore && m.read.IsAtLeader && !l.node.HasAll(m.seen):
		return Pending
	case m.reads == readKey:
		return l.checkKeyRead(m)
	}
	return Done
}
