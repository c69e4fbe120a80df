package raft

import (
	"errors"

	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

// After these errors the request has had no effect.
var (
	// ErrNotLeader says that the replica does not serve in the term of the request.
	ErrNotLeader = errors.New("the replica does not lead the partition")
	// ErrBeforeHorizon says that the run must be repeated with a later timestamp.
	ErrBeforeHorizon = errors.New("the run began before the horizon of tombstones")
)

// Run is a write that may run.
type Run struct {
	// IsDurable is that of its entries.
	IsDurable bool

	term       vclock.Term
	partitions int
}

// Admit comes before a write reads its keys. The term is the one for which the write is meant. It has chosen this log by a
// ring with so many partitions.
func (n *Node) Admit(term vclock.Term, partitions int) (Run, error) {
	if !n.IsServing() || term != n.state.Term && n.keeps(NamedTerm) {
		return Run{}, ErrNotLeader
	}
	if partitions < n.Partitions() && n.keeps(RunBeforeDivision) {
		return Run{}, ErrNotLeader
	}
	n.assert(n.applied >= n.leadership.first && n.state.Hole == 0, "5: a leader serves although its store lacks entries")
	n.assert(term == n.state.Term, "11: a write runs in a term that it does not name")
	return Run{term: n.state.Term, partitions: partitions}, nil
}

// Since returns the entries of the tail after an index, and whether it reaches back that far. They never change. Before a retry,
// the host looks there for the first attempt.
func (n *Node) Since(i Index) (entries []Entry, areAll bool) {
	return n.log.entries(min(max(i, n.log.base), n.log.last()), n.log.last()), i >= n.log.base || !n.keeps(RetryNeedsTail)
}

// Propose appends the effects of a run, whose earliest timestamp is at. The host has made all its other checks, and still
// holds the keys. After a success, only Outcome can say that the write has had no effect.
func (n *Node) Propose(r Run, at hlc.Timestamp, effects []byte) (Position, error) {
	switch {
	case !n.IsServing(), r.term != n.state.Term && n.keeps(RunInItsTerm), r.partitions < n.Partitions() && n.keeps(RunBeforeDivision):
		return Position{}, ErrNotLeader
	case at <= n.state.Horizon && n.keeps(RunAfterHorizon):
		return Position{}, ErrBeforeHorizon
	}
	n.assert(r.term == n.state.Term, "1: a run builds on the state of an earlier term")
	n.assert(r.partitions >= n.Partitions(), "19: a run follows a division that it does not know")
	n.assert(at > n.state.Horizon, "12: an effect follows a later horizon")
	return n.propose(Entry{IsDurable: r.IsDurable, Data: effects}), nil
}

// ProposeHorizon appends an entry behind which no effect has a timestamp up to a horizon; see Agreed. Timestamps are not
// in the order of indexes, so no other entry could tell that. data is the host's form of it.
func (n *Node) ProposeHorizon(horizon hlc.Timestamp, data []byte) (Position, error) {
	if !n.IsServing() {
		return Position{}, ErrNotLeader
	}
	return n.propose(Entry{Horizon: horizon, Data: data}), nil
}

func (n *Node) propose(e Entry) Position {
	e.Position = Position{n.state.Term, n.log.last() + 1}
	n.appendEntry(e)
	return e.Position
}

// Outcome is what has become of a proposed entry.
type Outcome uint8

// The outcomes. The last two are final.
const (
	Pending   Outcome = iota
	Committed         // the client gets its reply
	Replaced          // the entry will never be committed, so the write may run again
)

// Outcome returns what this replica knows of an entry, whichever replica has proposed it. An entry that this log has cut
// is still Pending: a later leader may adopt it from another log.
func (n *Node) Outcome(p Position) Outcome {
	isPassed := p.Index <= n.commit || n.log.terms.at(n.commit) > p.Term
	switch {
	case p.Index <= n.commit && n.log.has(p):
		return Committed
	case isPassed, !n.keeps(NoLateRefusal) && p.Term < n.state.Term:
		n.assert(isPassed, "17: a write is refused although its entry may still be committed")
		return Replaced
	}
	return Pending
}
