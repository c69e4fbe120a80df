package raft

import (
	"slices"

	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
)

// candidacy is an election of this replica. It collects votes, and then fetches the latest log of its voters.
type candidacy struct {
	// votes has the standing of each replica that has voted, also that of the candidate.
	votes map[ring.NodeID]Standing
	// salvaged has what each of them has last said about that.
	salvaged map[ring.NodeID]bool
	asked    []ring.NodeID
	// latest is the end of the latest log among those, source the replica that has it, and members its membership.
	latest  Position
	source  ring.NodeID
	members Membership
	// promisedBy is the Write that has the term.
	promisedBy uint64
	// isElected says that the votes suffice. Later ones do not count. founds says that the members lacked a majority then.
	isElected, founds bool
	isRefused         bool // by some replica
}

// Campaign begins an election in the next term. A replica that abstains cannot.
func (n *Node) Campaign() { n.CampaignIn(n.state.Term + 1) }

// CampaignIn is Campaign for a host that numbers the terms itself. It reports whether the election has begun, which takes
// a term above the promised one.
func (n *Node) CampaignIn(term vclock.Term) bool {
	if n.state.Standing == Abstains || n.state.AwaitsOrigin || !n.raise(term) {
		return false
	}
	n.votedFor, n.candidacy = n.config.Self, &candidacy{votes: map[ring.NodeID]Standing{}, salvaged: map[ring.NodeID]bool{}, promisedBy: n.out.writes + 1}
	own := n.ballot(n.config.Self)
	own.From = n.config.Self
	n.takeVote(&own)
	return true
}

// Resign ends this replica's leadership or candidacy. Its uncommitted entries stay, until a later term decides on them.
func (n *Node) Resign() { n.leadership, n.candidacy = nil, nil }

// canvass asks for what the candidate still lacks: votes, or entries.
func (n *Node) canvass() {
	if c := n.candidacy; c.isElected {
		n.fetchOrLead()
	} else {
		c.asked = nil
		n.countVotes()
	}
}

// vote answers a candidate. The disk does not have votedFor, so only the first message of a term can get the vote.
func (n *Node) vote(candidate ring.NodeID, isNewTerm bool) {
	if isNewTerm {
		n.votedFor = candidate
	}
	if n.votedFor == candidate {
		n.sendPromise(n.ballot(candidate))
	} else {
		n.send(Message{Type: MsgVoteRefusal, To: candidate})
	}
}

func (n *Node) ballot(candidate ring.NodeID) Message {
	m := Message{Type: MsgVoteReply, To: candidate, Last: n.log.position(n.log.last()), Standing: n.state.Standing}
	m.IsSalvaged, m.Memberships = n.isSalvaged, n.log.memberships.onlyLast()
	return m
}

// NeedsNewTerm reports whether the replica may wait for ever in this term. A candidate does if it still lacks votes, and has been
// refused one. A leader does if most members have left.
func (n *Node) NeedsNewTerm() bool {
	if n.leadership != nil {
		return n.lacksMajority(n.Membership())
	}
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
	if c.votes[m.From], c.salvaged[m.From] = m.Standing, m.IsSalvaged; m.Last.After(c.latest) {
		c.latest, c.source, c.members = m.Last, m.From, m.Memberships.last()
	}
	n.countVotes()
}

// countVotes elects the candidate, or asks those that it has not asked yet. It takes the place of the voter with the latest log,
// so the members of that log decide.
func (n *Node) countVotes() {
	c := n.candidacy
	if c.isElected {
		return
	}
	members := c.members
	if !n.keeps(ElectByLatestLog) {
		members = n.Membership()
	}
	missing := slices.DeleteFunc(n.everybody(members), func(id ring.NodeID) bool { _, hasVoted := c.votes[id]; return hasVoted })
	missing = append(missing, n.salvagedMajority(members)...)
	// Without a majority of voters, only all replicas together have each entry that is left.
	hasAll, founds := len(missing) == 0, n.lacksMajority(members)
	if members.Index == 0 && !n.target.HasLosses {
		members.Members = n.target.Replicas
	}
	hasMajority := c.count(members, Votes) >= members.majority()
	countsDoubtful := !n.keeps(CountVoters) && c.count(members, Accepts) >= members.majority()
	c.isElected = hasAll || hasMajority || countsDoubtful
	if c.isElected {
		n.assert(hasAll || hasMajority, "8: a replica that may have lost entries decides an election")
		c.founds = founds && (hasAll || members.Index == 0)
		n.fetchOrLead()
		return
	}
	for _, id := range missing {
		if id != n.config.Self && !slices.Contains(c.asked, id) {
			c.asked = append(c.asked, id)
			n.sendPromise(Message{Type: MsgVote, To: id})
		}
	}
}

// salvagedMajority returns the replicas whose votes do not count yet, because most of them are salvaged.
func (n *Node) salvagedMajority(m Membership) []ring.NodeID {
	c := n.candidacy
	c.salvaged[n.config.Self] = n.isSalvaged
	all := n.everybody(m)
	salvaged := slices.DeleteFunc(slices.Clone(all), func(id ring.NodeID) bool { return !c.salvaged[id] })
	if len(salvaged) <= len(all)/2 {
		return nil
	}
	return salvaged
}

// count returns how many members have voted with at least a standing.
func (c *candidacy) count(m Membership, least Standing) (count int) {
	for _, id := range m.Members {
		if c.votes[id] >= least {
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
		common, mustJump := n.commonWith(m)
		n.sendSuffix(Message{Type: MsgFetchReply, To: m.From, Suffix: n.suffixAfter(common, mustJump, n.config.MessageSize)})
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
