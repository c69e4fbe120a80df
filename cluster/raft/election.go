package raft

import (
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
)

// candidacy is an election of this replica. It collects votes, and then fetches the latest log of its voters.
type candidacy struct {
	// votes has the standing of each replica that has voted, also that of the candidate.
	votes map[ring.NodeID]Standing
	// latest is the end of the latest log among those, and source the replica that has it.
	latest Position
	source ring.NodeID
	// isElected says that the votes suffice. Later ones do not count.
	isElected bool
	isRefused bool // by some replica
}

// Campaign begins an election in the next term. A replica that abstains cannot.
func (n *Node) Campaign() { n.CampaignIn(n.state.Term + 1) }

// CampaignIn is Campaign for a host that numbers the terms itself. It reports whether the election has begun, which takes
// a term above the promised one.
func (n *Node) CampaignIn(term vclock.Term) bool {
	if n.state.Standing == Abstains || !n.raise(term) {
		return false
	}
	n.votedFor, n.candidacy = n.config.Self, &candidacy{votes: map[ring.NodeID]Standing{}}
	n.takeVote(&Message{From: n.config.Self, Last: n.log.position(n.log.last()), Standing: n.state.Standing})
	if n.candidacy != nil {
		n.canvass()
	}
	return true
}

// Resign ends this replica's leadership or candidacy. Its uncommitted entries stay, until a later term decides on them.
func (n *Node) Resign() { n.leadership, n.candidacy = nil, nil }

// canvass asks for what the candidate still lacks: votes, or entries.
func (n *Node) canvass() {
	c := n.candidacy
	if c.isElected {
		n.fetchOrLead()
		return
	}
	for _, id := range n.peers {
		if _, hasVoted := c.votes[id]; !hasVoted {
			n.sendPromise(Message{Type: MsgVote, To: id})
		}
	}
}

// vote answers a candidate. The disk does not have votedFor, so only the first message of a term can get the vote.
func (n *Node) vote(candidate ring.NodeID, isNewTerm bool) {
	if isNewTerm {
		n.votedFor = candidate
	}
	if n.votedFor == candidate {
		n.sendPromise(Message{Type: MsgVoteReply, To: candidate, Last: n.log.position(n.log.last()), Standing: n.state.Standing})
	} else {
		n.send(Message{Type: MsgVoteRefusal, To: candidate})
	}
}

// IsRefused reports whether this candidate still lacks votes, and has been refused one. It may wait for ever in this term.
func (n *Node) IsRefused() bool {
	return n.candidacy != nil && n.candidacy.isRefused && !n.candidacy.isElected
}

// sendPromise sends a message that tells of the promised term, once no crash can take that back.
func (n *Node) sendPromise(m Message) {
	if n.out.isFlushed() || !n.keeps(FlushPromise) {
		n.assert(n.out.isFlushed(), "3: a promise counts before it is flushed")
		n.send(m)
	} else {
		n.sendAfterFlush(m)
	}
}

func (n *Node) takeVote(m *Message) {
	c := n.candidacy
	if c == nil || c.isElected {
		return
	}
	if c.votes[m.From] = m.Standing; m.Last.After(c.latest) {
		c.latest, c.source = m.Last, m.From
	}
	// Without a majority of voters, only all replicas together have each entry that is left.
	hasAll := len(c.votes) == len(n.config.Replicas)
	counted := c.voters()
	if !n.keeps(CountVoters) {
		counted = len(c.votes)
	}
	if c.isElected = hasAll || counted >= n.majority(); c.isElected {
		n.assert(hasAll || c.voters() >= n.majority(), "8: a replica that may have lost entries decides an election")
		n.fetchOrLead()
	}
}

func (c *candidacy) voters() (count int) {
	for _, s := range c.votes {
		if s == Votes {
			count++
		}
	}
	return count
}

// fetchOrLead takes the next step of an elected candidate.
func (n *Node) fetchOrLead() {
	switch c := n.candidacy; {
	case n.log.has(c.latest), !n.keeps(AdoptLatestLog):
		n.assert(n.log.has(c.latest), "5: a leader lacks entries of its voters")
		n.becomeLeader()
	case !n.awaitsApplier:
		m := n.describeLog(MsgFetch, c.source)
		m.Prev = c.latest
		n.send(m)
	}
}

// serveFetch sends a candidate what a leader would. A replica that has lost its log since its vote sends nothing.
func (n *Node) serveFetch(m *Message) {
	if n.log.has(m.Prev) {
		n.sendSuffix(Message{Type: MsgFetchReply, To: m.From, Suffix: n.suffixAfter(n.commonWith(m))})
	}
}

func (n *Node) takeFetched(m *Message) {
	c := n.candidacy
	if c == nil || m.From != c.source {
		return
	}
	// A repeated answer must not double the questions.
	if before := n.log.position(n.log.last()); n.takeSuffix(&m.Suffix) && before != n.log.position(n.log.last()) {
		n.fetchOrLead()
	}
}
