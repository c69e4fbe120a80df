package raft

import (
	"errors"

	"kvstore/cluster/vclock"
)

// After these errors the host submits a read again, or forwards it to the leader.
var (
	ErrNoLeader = errors.New("the replica knows no serving leader in the term of the read")
	ErrHole     = errors.New("the store may lack entries")
)

// rounds lets all reads that begin before a question share it.
type rounds struct {
	// wanted is the round for which the newest read waits. asked is the last one that was sent, and answered the last one
	// whose reply a follower has.
	wanted, asked, answered uint64
}

// want returns the first round that begins after this call.
func (r *rounds) want() uint64 {
	r.wanted = r.asked + 1
	return r.wanted
}

// Read is a linearizable read under way.
type Read struct {
	// IsAtLeader says that the host reads the newest state at once, and holds the reply until CheckRead is true. At a
	// follower it reads the store after that.
	IsAtLeader bool

	allowsHole bool
	partitions uint16 // at a follower
	term       vclock.Term
	round      uint64
	index      Index // at a follower: the leader's answer; 0 before that
}

// IsAfter reports whether r waits for a later round than another read of its term.
func (r Read) IsAfter(other Read) bool { return r.round > other.round }

// BeginRead begins a read, by a ring with so many partitions. A read before a write of the same client needs none: the commit of
// that write confirms both.
func (n *Node) BeginRead(partitions int) (Read, error) {
	switch {
	case n.isDividedFor(partitions):
	case n.IsServing():
		return Read{IsAtLeader: true, term: n.state.Term, round: n.leadership.rounds.want()}, nil
	case n.state.Hole != 0 && n.keeps(ReadWhole):
		return Read{}, ErrHole
	case n.upstream != nil:
		return Read{partitions: uint16(partitions), term: n.state.Term, round: n.upstream.reads.want()}, nil
	}
	return Read{}, ErrNoLeader
}

// BeginReadIndex is BeginRead for a follower that reads nothing, and only wants to have applied all that is committed. So its
// store may have a hole.
func (n *Node) BeginReadIndex(partitions int) (Read, error) {
	if n.isDividedFor(partitions) || n.upstream == nil {
		return Read{}, ErrNoLeader
	}
	return Read{allowsHole: true, partitions: uint16(partitions), term: n.state.Term, round: n.upstream.reads.want()}, nil
}

// isDividedFor reports whether an heir may have the keys of a read by now.
func (n *Node) isDividedFor(partitions int) bool {
	return partitions < n.Partitions() && n.keeps(ReadBeforeDivision)
}

// CheckRead reports whether a read may be answered. touched is the last unapplied entry on its keys, or 0. At the leader
// that is the last one that the read has seen. At a follower it is the last one by now, or AnyIndex for all keys.
func (n *Node) CheckRead(r *Read, touched Index) (isDone bool, _ error) {
	switch {
	case r.term != n.state.Term, r.IsAtLeader && n.leadership == nil:
		return false, ErrNoLeader
	case r.IsAtLeader:
		return n.checkLeaderRead(r, touched), nil
	case n.isDividedFor(int(r.partitions)):
		return false, ErrNoLeader
	case n.state.Hole != 0 && !r.allowsHole && n.keeps(ReadWhole):
		return false, ErrHole
	}
	return n.checkFollowerRead(r, touched), nil
}

func (n *Node) checkLeaderRead(r *Read, touched Index) bool {
	isCommitted, isConfirmed := touched <= n.commit, n.confirmedRound() >= r.round
	if !isCommitted && n.keeps(ReadCommitted) || !isConfirmed && n.keeps(ReadConfirmed) {
		return false
	}
	n.assert(isCommitted && isConfirmed, "9: the leader answers a read that another leader could contradict")
	return true
}

// confirmedRound returns the last round in which a majority has had no later term.
func (n *Node) confirmedRound() uint64 {
	return ofMajority(n, n.leadership.rounds.asked, func(f *progress) uint64 { return f.round })
}

func (n *Node) checkFollowerRead(r *Read, touched Index) bool {
	u := n.upstream
	if r.index == 0 && u.reads.answered >= r.round {
		r.index = u.readIndex // later answers would make it wait for ever later entries
	}
	isApplied := n.applied >= min(touched, r.index)
	if r.index == 0 || u.match < r.index || !isApplied && n.keeps(ReadApplied) {
		return false
	}
	n.assert(isApplied && (n.state.Hole == 0 || r.allowsHole), "10: a follower reads a store that lacks entries")
	return true
}

// AwaitsReadIndex reports whether the leader has yet to answer a follower's read.
func (n *Node) AwaitsReadIndex(r Read) bool {
	return r.term == n.state.Term && n.upstream != nil && n.upstream.reads.answered < r.round
}

// askReadIndex asks the leader for the waiting reads, unless a question is under way.
func (n *Node) askReadIndex() {
	if r := &n.upstream.reads; r.wanted > r.asked && r.answered == r.asked {
		r.asked = r.wanted
		n.repeatReadIndex()
	}
}

func (n *Node) repeatReadIndex() {
	if u := n.upstream; u.reads.answered < u.reads.asked {
		n.send(Message{Type: MsgReadIndex, To: u.leader, Round: u.reads.asked})
	}
}

func (n *Node) takeReadIndex(m *Message) {
	if u := n.upstream; u != nil && m.Round > u.reads.answered {
		u.reads.answered, u.readIndex = m.Round, m.Last.Index
	}
}

// waitingRead is the question of a follower, at the leader.
type waitingRead struct {
	round uint64 // of the follower; 0 if it waits for nothing
	// needs is the leader's own round that a majority must confirm first.
	needs uint64
}

// askedForReadIndex takes a follower's question. If those two are a majority, the follower confirms the term itself, by
// taking the answer.
func (n *Node) askedForReadIndex(m *Message) {
	f := n.progressOf(m.From)
	if f == nil || m.Round <= f.read.round {
		return
	}
	if f.read = (waitingRead{round: m.Round}); !f.isPair && n.keeps(ReadIndexConfirmed) {
		f.read.needs = n.leadership.rounds.want()
	}
}

// answerReadIndex names the last index, and not the committed one: a follower may have committed more, and told a client.
func (n *Node) answerReadIndex(f *progress) {
	if f.read.round == 0 || n.confirmedRound() < f.read.needs {
		return
	}
	last := n.log.last()
	if !n.keeps(ReadIndexIsLast) {
		last = max(n.commit, n.leadership.first)
	}
	n.assert(last == n.log.last(), "10: a read index leaves out entries that may be committed")
	n.send(Message{Type: MsgReadIndexReply, To: f.id, Last: n.log.position(last), Round: f.read.round})
	f.read = waitingRead{}
}
