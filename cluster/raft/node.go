package raft

import (
	"slices"

	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

// Config is what does not change during the life of a Node.
type Config struct {
	Self ring.NodeID
	// Edition is a random number of this process; see Copy.
	Edition uint64
	// FlushesLazily lets an entry count before it is flushed. After a power failure the host must then start the replica
	// with the standing Abstains.
	FlushesLazily bool
	// MessageSize is the bytes of entries after which a message takes no further one. Window is the same for all that a
	// follower has not acknowledged.
	MessageSize, Window int64
	Testing             Testing
}

// State is what a replica keeps on its disk, beside the entries and the applied index.
type State struct {
	// Term is the highest one that the replica has promised.
	Term     vclock.Term
	Standing Standing
	Terms    Terms
	// Memberships changes in one Write with the entries, as Terms does.
	Memberships Memberships
	// Hole is 0, or the index up to which the store may lack the effects of entries.
	Hole Index
	// Repaired is the highest index whose effects repair may have brought to a store with a hole.
	Repaired Index
	// Horizon is the latest one that the log has had.
	Horizon hlc.Timestamp
	// AwaitsOrigin says that the log is an heir that has not begun; see division.go.
	AwaitsOrigin bool
}

// Node is one replica of a partition's log.
type Node struct {
	config Config
	target Target
	state  State // but for Terms and Memberships, which the log has
	log    log

	commit, applied Index
	// agreed is the latest horizon that this process has applied.
	agreed hlc.Timestamp
	// losses counts how often the store has lost records in this process.
	losses uint64
	// intact is 0, or the applied index before the jumps that have opened the hole. The store lacks only later effects.
	intact Index
	// compared is the end of the last hole that a comparison has covered.
	compared Index
	// closedBy is the Write that has the end of the last hole.
	closedBy   uint64
	isSalvaged bool
	recall     recall
	departure  departure

	inTerm
	out output
}

// inTerm is what ends with a term. At most one of candidacy, leadership and upstream is set.
type inTerm struct {
	votedFor   ring.NodeID
	candidacy  *candidacy
	leadership *leadership
	upstream   *upstream
	// awaitsApplier says that a jump waits until the committed entries are applied.
	awaitsApplier bool
	// voteAt is the index that a replica without a vote has to apply, or 0 before it has heard the leader.
	voteAt Index
}

// New returns a follower with what its disk has. The tail has all entries after the applied index, and perhaps earlier
// ones. The replicas of a new partition begin with the standing Votes. Any later one begins with Accepts, and a hole.
func New(c Config, t Target, s State, applied Index, tail []Entry) *Node {
	base := applied
	if len(tail) > 0 {
		base = tail[0].Index - 1
	}
	n := &Node{config: c, target: t, state: s, log: newLog(s.Terms.upTo(base), s.Memberships, base), commit: applied, applied: applied}
	for _, e := range tail {
		n.log.append(e)
	}
	n.assert(base <= applied && applied <= n.log.last(), "2: the tail on the disk does not continue the store")
	n.state.Terms, n.state.Memberships, n.departure.since = nil, nil, t.Epoch
	n.out = output{written: n.log.last(), stored: n.log.last(), handed: applied}
	if s.Standing == Abstains && !s.AwaitsOrigin {
		n.beginRecall()
	}
	return n
}

// Term returns the highest term that the replica has promised.
func (n *Node) Term() vclock.Term { return n.state.Term }

// Leader returns the leader of that term, or 0 if the replica knows none.
func (n *Node) Leader() ring.NodeID {
	switch {
	case n.leadership != nil:
		return n.config.Self
	case n.upstream != nil:
		return n.upstream.leader
	}
	return 0
}

// Commit returns the highest index that the replica knows to be committed.
func (n *Node) Commit() Index { return n.commit }

// Step takes a message of another node. That need not be in the target, nor a member, because both may be old here.
func (n *Node) Step(m *Message) {
	switch {
	case n.state.AwaitsOrigin:
	case m.Type == MsgRecall:
		n.serveRecall(m)
	case m.Type == MsgRecallReply:
		n.takeRecall(m)
	case m.Type == MsgLeave:
		n.serveLeave(m)
	case n.state.Standing == Abstains:
	case m.Term >= n.state.Term, m.Type == MsgAppend && !n.keeps(RefuseLowerTerms):
		isNew := n.raise(m.Term)
		n.stepInTerm(m, isNew)
	case m.Type == MsgAppend, m.Type == MsgVote, m.Type == MsgLeaveReply:
		n.send(Message{Type: MsgAppendReply, To: m.From}) // its term deposes the sender
	}
}

func (n *Node) stepInTerm(m *Message, isNewTerm bool) {
	n.assert(m.Term == n.state.Term, "3: a replica obeys a lower term than it has promised")
	switch m.Type {
	case MsgAppend:
		n.takeAppend(m)
	case MsgAppendReply, MsgReject:
		n.takeAppendReply(m)
	case MsgVote:
		n.vote(m.From, isNewTerm)
	case MsgVoteReply:
		n.takeVote(m)
	case MsgVoteRefusal:
		if n.candidacy != nil {
			n.candidacy.isRefused = true
		}
	case MsgFetch:
		n.serveFetch(m)
	case MsgFetchReply:
		n.takeFetched(m)
	case MsgReadIndex:
		n.askedForReadIndex(m)
	case MsgReadIndexReply:
		n.takeReadIndex(m)
	case MsgLeaveReply:
		n.takeLeave(m)
	}
}

// raise promises a term, and reports whether that is a new one.
func (n *Node) raise(term vclock.Term) bool {
	if term <= n.state.Term {
		return false
	}
	n.state.Term, n.inTerm = term, inTerm{}
	n.saveState()
	return true
}

// Tick repeats the questions that have no answer yet. A follower has the time between two ticks for its answer. The host calls Tick a few
// times for each second, and may do so less often while IsAtRest holds. A partition whose replicas have nothing to learn sends nothing.
func (n *Node) Tick() { n.repeat(true) }

// Repeat is Tick for a host that knows of a loss. It leaves no time for an answer.
func (n *Node) Repeat() { n.repeat(false) }

func (n *Node) repeat(onlyLate bool) {
	switch {
	case n.state.AwaitsOrigin:
	case n.state.Standing == Abstains:
		n.askRecall()
	case n.candidacy != nil:
		n.canvass()
	case n.leadership != nil:
		n.probeFollowers(onlyLate)
	case n.upstream != nil:
		n.repeatReadIndex()
	}
}

// IsAtRest reports whether the replica waits for no answer. A follower may still have missed the last commit.
func (n *Node) IsAtRest() bool {
	switch {
	case n.state.Standing == Abstains, n.candidacy != nil:
		return false
	case n.leadership != nil:
		for i := range n.leadership.followers {
			if f := &n.leadership.followers[i]; n.owesAnswer(f) || n.awaitsStoreOf(f) {
				return false
			}
		}
	case n.upstream != nil:
		return n.upstream.reads.answered >= n.upstream.reads.asked
	}
	return true
}

// Reconnected says that a peer may be a new process, which knows nothing of the messages so far.
func (n *Node) Reconnected(peer ring.NodeID) {
	n.out.messages = slices.DeleteFunc(n.out.messages, func(m Message) bool { return m.To == peer })
	n.out.held = slices.DeleteFunc(n.out.held, func(h heldMessage) bool { return h.To == peer })
	if f := n.progressOf(peer); f != nil {
		*f = n.newProgress(peer, f.next, f.attempt+1)
		f.isProbeDue = true
	}
}

// commitUpTo notes that the entries up to an index are committed.
func (n *Node) commitUpTo(i Index) { n.commit = max(n.commit, i) }
