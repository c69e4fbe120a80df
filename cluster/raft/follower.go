package raft

import "kvstore/cluster/ring"

// upstream is what a follower knows of the leader of its term.
type upstream struct {
	leader ring.NodeID
	// The two logs are equal up to match. The leader's disk has its log up to stored, if these two are a majority. All disks
	// have it up to everywhere.
	match, stored, everywhere Index
	// round and attempt are the highest that the leader has sent.
	round   uint64
	attempt uint32
	// acknowledged is the index of the last reply.
	acknowledged           Index
	isReplyDue, isRejected bool

	reads     rounds
	readIndex Index // of the last answered round
}

func (n *Node) takeAppend(m *Message) {
	if n.upstream == nil || n.upstream.leader != m.From {
		n.candidacy, n.leadership, n.upstream = nil, nil, &upstream{leader: m.From}
		n.voteAt = m.Last.Index
	}
	u := n.upstream
	u.isReplyDue = u.isReplyDue || m.WantsReply || m.Round > u.round
	u.round, u.attempt, u.stored = max(u.round, m.Round), max(u.attempt, m.Attempt), max(u.stored, m.Stored)
	if u.everywhere = m.Everywhere; n.takeSuffix(&m.Suffix) {
		u.match = max(u.match, m.Prev.Index+Index(len(m.Entries)))
	} else if m.Attempt == u.attempt && !n.awaitsApplier {
		u.isRejected = true
	}
	n.commitUpTo(min(m.Commit.Index, u.match))
	n.commitByPair()
	n.regainVote()
}

// acknowledges returns the index up to which this replica's disk has the leader's log.
func (n *Node) acknowledges() Index {
	if !n.keeps(StoreBeforeAck) {
		return n.upstream.match
	}
	return min(n.upstream.match, n.out.stored)
}

// commitByPair commits what the disks of this follower and of the leader have. That spares its clients a round trip.
func (n *Node) commitByPair() { n.commitStored(min(n.upstream.stored, n.acknowledges())) }

// answerLeader sends one reply for all messages so far. A round is confirmed at once, so that no read waits for a flush.
func (n *Node) answerLeader() {
	u, stored := n.upstream, n.acknowledges()
	switch {
	case u.isRejected:
		m := n.describeLog(MsgReject, u.leader)
		m.Round, m.Attempt = u.round, u.attempt
		n.send(m)
		u.acknowledged = 0 // the leader may go back
	case u.isReplyDue, stored > u.acknowledged:
		n.assert(stored <= n.out.stored, "4: a follower acknowledges an entry that it has not stored")
		n.send(Message{Type: MsgAppendReply, To: u.leader, Stored: stored, Whole: n.whole(), Commit: n.log.position(n.commit), Round: u.round})
		u.acknowledged = stored
	}
	u.isReplyDue, u.isRejected = false, false
	n.askReadIndex()
}
