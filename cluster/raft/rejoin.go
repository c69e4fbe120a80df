package raft

import (
	"maps"
	"slices"

	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
)

// Standing says for what a replica counts. One that may have lost writes goes from Abstains over Accepts to Votes.
type Standing uint8

// The standings.
const (
	// Abstains is that of a replica that may have forgotten promises. It only recalls them.
	Abstains Standing = iota
	// Accepts is that of a replica that may lack entries which it has acknowledged. Its new acknowledgements count.
	Accepts
	// Votes is that of a replica whose log counts in elections.
	Votes
)

// recallRounds is how often a replica asks all others for their terms.
//
// All must answer, because a candidate may hold a forgotten vote that no other replica knows of yet. That candidate may
// also win during the first round, and forget its term before it answers. Its other voters tell that term in the second.
const recallRounds = 2

// recall is the search for the highest term that a replica may have promised.
type recall struct {
	round uint64
	// answered has the membership of each node that has answered in this round.
	answered map[ring.NodeID]Membership
	highest  vclock.Term
}

func (n *Node) beginRecall() {
	n.recall = recall{highest: n.state.Term}
	n.nextRecallRound()
}

func (n *Node) nextRecallRound() {
	r := &n.recall
	if r.round < recallRounds && (r.round == 0 || n.keeps(RecallTwice)) {
		r.round, r.answered = r.round+1, map[ring.NodeID]Membership{n.config.Self: {}}
		n.askRecall()
		n.reviewRecall()
		return
	}
	if n.keeps(RecallPromises) {
		n.raise(r.highest)
	}
	n.assert(n.state.Term >= r.highest, "8: a replica has forgotten a promise")
	n.state.Standing = Accepts
	n.saveState()
}

// unrecalled returns those that have not answered, of the target and of the members that any answer names. A node that has
// left the target may still lead.
func (n *Node) unrecalled() (ids []ring.NodeID) {
	for _, m := range n.recall.answered {
		if !n.keeps(RecallMembers) {
			m = Membership{}
		}
		ids = append(ids, n.everybody(m)...)
	}
	slices.Sort(ids)
	return slices.DeleteFunc(slices.Compact(ids), func(id ring.NodeID) bool { _, hasAnswered := n.recall.answered[id]; return hasAnswered })
}

// askRecall asks those that have not answered. If one of them is not in the target, the answers that name it may be old.
func (n *Node) askRecall() {
	ids := n.unrecalled()
	if slices.ContainsFunc(ids, func(id ring.NodeID) bool { return !n.target.Has(id) }) {
		ids = slices.AppendSeq(ids, maps.Keys(n.recall.answered))
	}
	for _, id := range slices.Sorted(slices.Values(ids)) {
		if id != n.config.Self {
			n.send(Message{Type: MsgRecall, To: id, Round: n.recall.round})
		}
	}
}

// serveRecall answers with any standing. After a power failure with lazy flushes, all replicas abstain.
func (n *Node) serveRecall(m *Message) {
	n.send(Message{Type: MsgRecallReply, To: m.From, Round: m.Round, Memberships: n.log.memberships.onlyLast()})
}

func (n *Node) takeRecall(m *Message) {
	if r := &n.recall; n.state.Standing == Abstains && m.Round == r.round {
		r.highest, r.answered[m.From] = max(r.highest, m.Term), m.Memberships.last()
		n.reviewRecall()
	}
}

// reviewRecall ends a round that all have answered.
func (n *Node) reviewRecall() {
	if len(n.unrecalled()) == 0 {
		n.nextRecallRound()
	}
}

// SetSalvaged says whether damage may have cost the replica any entry. Without a majority of voters, a majority of such replicas
// elects no leader, because an operator may still bring their data back.
func (n *Node) SetSalvaged(is bool) { n.isSalvaged = is }

// regainVote gives a replica its vote once it has all that it may have acknowledged before its loss. A leader of its
// recalled term, or of a later one, had all those entries when they first met.
func (n *Node) regainVote() {
	if n.state.Standing != Accepts || n.voteAt == 0 {
		return
	}
	isApplied, isWhole := n.applied >= n.voteAt, n.state.Hole == 0
	if !isApplied && n.keeps(VoterApplied) || !isWhole && n.keeps(VoterWhole) {
		return
	}
	n.assert(isApplied && isWhole, "8: a replica votes although it may lack entries that it has acknowledged")
	n.state.Standing = Votes
	n.saveState()
}
