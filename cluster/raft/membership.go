package raft

import (
	"slices"

	"kvstore/cluster/ring"
)

// The ring says where the replicas shall be. The log says whose majority decides, so no order in which nodes learn of rings
// is unsafe. The leader leads the one to the other, a member at a time (Ongaro, section 4.1):
//
//	the ring has       the members     because
//	a b c              a b c
//	a b c, partner d   a b c           d gets the entries, and closes its hole
//	                   a b c d         d has no hole
//	a b d              a b d           c is no replica any more. It asks to leave, and then drops its store

// Target is what a ring says of a partition.
type Target struct {
	// Epoch is higher for each newer ring.
	Epoch ring.Epoch
	// Partitions is how many the ring has.
	Partitions int
	// Replicas become members as soon as they answer. The host lets no other node campaign.
	Replicas []ring.NodeID
	// Partner is 0, or the other node of a move. It becomes a member once it has no hole.
	Partner ring.NodeID
	// IsInCluster is false for a node that has left for good, or was declared dead.
	IsInCluster func(ring.NodeID) bool
	// HasLosses says that a replica may have gone without handing over. A log may then have begun, although most replicas
	// know of none.
	HasLosses bool
}

// Nodes returns the replicas and the partner.
func (t *Target) Nodes() []ring.NodeID {
	if t.Partner == 0 {
		return t.Replicas
	}
	return append(slices.Clip(t.Replicas), t.Partner)
}

// Has reports whether a node is one of Nodes.
func (t *Target) Has(id ring.NodeID) bool { return id == t.Partner || slices.Contains(t.Replicas, id) }

// Membership is the nodes whose majority decides. It holds at each replica that has its entry, committed or not. That entry
// is empty.
type Membership struct {
	Index Index
	// Epoch is that of the Target for which it was made.
	Epoch ring.Epoch
	// Partitions never falls; see division.go.
	Partitions int
	Members    []ring.NodeID
}

// Has reports whether a node is a member.
func (m Membership) Has(id ring.NodeID) bool { return slices.Contains(m.Members, id) }

func (m Membership) majority() int { return len(m.Members)/2 + 1 }

// Memberships has all those of a log, from that of its first entry on. Like Terms it outlasts the entries, and is never
// changed in place.
type Memberships []Membership

// last returns the one that holds. That of an empty log has no members.
func (ms Memberships) last() Membership {
	if len(ms) == 0 {
		return Membership{}
	}
	return ms[len(ms)-1]
}

// onlyLast is last for a message.
func (ms Memberships) onlyLast() Memberships { return ms[max(len(ms)-1, 0):] }

// upTo returns those of a log that ends at an index.
func (ms Memberships) upTo(last Index) Memberships {
	for len(ms) > 0 && ms.last().Index > last {
		ms = ms[:len(ms)-1]
	}
	return slices.Clip(ms)
}

// between returns those of the entries after one index, up to another one.
func (ms Memberships) between(after, last Index) Memberships {
	return ms.upTo(last)[len(ms.upTo(after)):]
}

// Membership returns the one that holds at this replica. It is committed if Commit has reached its index.
func (n *Node) Membership() Membership { return n.log.memberships.last() }

// SetTarget follows a newer ring.
func (n *Node) SetTarget(t Target) {
	if n.target.Has(n.config.Self) {
		n.departure = departure{since: t.Epoch}
	}
	switch n.target = t; {
	case n.state.AwaitsOrigin:
	case n.state.Standing == Abstains:
		n.reviewRecall()
	case n.candidacy != nil:
		n.countVotes()
	case n.leadership != nil:
		n.divide()
		n.trackFollowers()
	}
}

// hasLeft reports whether a member is out of the cluster. A ring from before the membership may not know it yet.
func (n *Node) hasLeft(id ring.NodeID, m Membership) bool {
	return n.target.Epoch >= m.Epoch && !n.target.IsInCluster(id)
}

// remaining returns the members that have not left.
func (n *Node) remaining(m Membership) []ring.NodeID {
	return slices.DeleteFunc(slices.Clone(m.Members), func(id ring.NodeID) bool { return n.hasLeft(id, m) })
}

// everybody returns all that may have a part of the log, as far as a membership and the target tell. They are sorted.
func (n *Node) everybody(m Membership) []ring.NodeID {
	ofRing := slices.DeleteFunc(slices.Clone(n.target.Nodes()), func(id ring.NodeID) bool { return !n.target.IsInCluster(id) })
	return slices.Compact(slices.Sorted(slices.Values(append(ofRing, n.remaining(m)...))))
}

// Others returns the other nodes that may have a part of the log.
func (n *Node) Others() []ring.NodeID {
	return slices.DeleteFunc(n.everybody(n.Membership()), func(id ring.NodeID) bool { return id == n.config.Self })
}

// lacksMajority reports whether too few members are left to decide anything. That holds for an empty log too.
func (n *Node) lacksMajority(m Membership) bool { return len(n.remaining(m)) < m.majority() }

// foundingMembers returns the members with which a new leader replaces those that lack a majority.
func (n *Node) foundingMembers() []ring.NodeID {
	m := n.Membership()
	if m.Index == 0 {
		return slices.Sorted(slices.Values(n.target.Replicas))
	}
	return slices.DeleteFunc(n.everybody(m), func(id ring.NodeID) bool { return id == n.target.Partner && !m.Has(id) })
}

// IsOnTarget reports whether a leader would leave the members as they are.
func (n *Node) IsOnTarget() bool {
	m := n.Membership()
	if m.Index == 0 || n.target.Epoch < m.Epoch {
		return true
	}
	isMissing := func(id ring.NodeID) bool { return !m.Has(id) && n.target.IsInCluster(id) }
	isSurplus := func(id ring.NodeID) bool { return !n.target.Has(id) }
	return !slices.ContainsFunc(n.target.Nodes(), isMissing) && !slices.ContainsFunc(m.Members, isSurplus)
}

// changeMembers lets the leader take the next step towards the target, if it is time for one. A majority of one membership meets
// each one of the next, but not of the one after that. So the last change has to be committed, which hasEffects implies. An entry
// of this term has to be committed too, or the uncommitted change of an earlier leader could return.
func (n *Node) changeMembers() {
	isOwnTerm := n.commit >= n.leadership.first
	if !isOwnTerm && n.keeps(ChangeInOwnTerm) {
		return
	}
	for _, next := range n.steps(n.Membership()) {
		if hasEffects := n.hasEffects(next); hasEffects || !n.keeps(ChangeWhenApplied) {
			n.assert(isOwnTerm && hasEffects, "18: the members change before the last change holds")
			n.appendMembership(next.Members)
			n.trackFollowers()
			return
		}
	}
}

// steps returns the memberships with one member less or more that are nearer to the target, best first. No majority gets
// smaller while a replica is missing.
func (n *Node) steps(m Membership) (next []Membership) {
	lacksReplica := slices.ContainsFunc(n.target.Replicas, func(id ring.NodeID) bool { return !m.Has(id) && n.target.IsInCluster(id) })
	for i, id := range m.Members {
		keepsMajority := n.hasLeft(id, m) && len(m.Members)%2 == 1
		if !n.target.Has(id) && (!lacksReplica || keepsMajority) {
			next = append(next, Membership{Members: slices.Delete(slices.Clone(m.Members), i, i+1)})
		}
	}
	for _, id := range n.target.Nodes() {
		stored, whole := n.progressAt(id)
		isReady := stored >= n.leadership.first && (id != n.target.Partner || whole > 0)
		if isReady && !m.Has(id) {
			next = append(next, Membership{Members: slices.Sorted(slices.Values(append(slices.Clip(m.Members), id)))})
		}
	}
	return next
}

// hasEffects reports whether each majority of the next members has a store with all effects from before the present ones. Logs
// do not tell that, because they may have jumped.
func (n *Node) hasEffects(next Membership) bool {
	lacking := 0
	for _, id := range next.Members {
		if _, whole := n.progressAt(id); whole < n.Membership().Index {
			lacking++
		}
	}
	return lacking < next.majority()
}

// progressAt returns how far the disk and the store of a node are, as far as the leader knows.
func (n *Node) progressAt(id ring.NodeID) (stored, whole Index) {
	if id == n.config.Self {
		return n.out.stored, n.whole()
	}
	if f := n.progressOf(id); f != nil {
		return f.match, f.whole
	}
	return 0, 0
}

// appendMembership appends an empty entry, from which on some members hold.
func (n *Node) appendMembership(members []ring.NodeID) {
	at := n.propose(Entry{})
	n.noteMembership(Membership{at.Index, n.target.Epoch, max(n.target.Partitions, n.Partitions()), members})
}

// noteMembership follows the entry of a membership.
func (n *Node) noteMembership(m Membership) {
	n.log.memberships = append(slices.Clip(n.log.memberships), m)
	n.saveState()
}

// whole returns the index up to which this store has all effects, also after a crash. It is 0 with a hole.
func (n *Node) whole() Index {
	if n.state.Hole != 0 || n.out.finished < n.closedBy {
		return 0
	}
	return min(n.applied, n.out.stored)
}
