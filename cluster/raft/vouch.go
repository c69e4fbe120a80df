package raft

import (
	"slices"

	"kvstore/cluster/ring"
)

// Vouches reports whether this replica counts for a read that asks a majority of the replicas in the ring with an epoch, and no leader.
// It then vouches for the record of a key if its log has no unapplied entry on that key.
//
// One of that majority has each committed entry. That holds only while the ring has the members of the log: a majority of those
// hears of the next ones before they can do without it.
func (n *Node) Vouches(epoch ring.Epoch) bool {
	s, t, m := &n.state, &n.target, n.Membership()
	isSound := s.Standing == Votes && s.Hole == 0 && !s.AwaitsOrigin
	isNamed := t.Epoch == epoch && t.Partitions >= m.Partitions && slices.Contains(t.Replicas, n.config.Self)
	isLeftOut := func(id ring.NodeID) bool { return !m.Has(id) }
	hasMembers := m.Index == 0 && !t.HasLosses || len(m.Members) == len(t.Replicas) && !slices.ContainsFunc(t.Replicas, isLeftOut)
	if !isNamed || !isSound && n.keeps(VouchWhenSound) || !hasMembers && n.keeps(VouchForMembers) {
		return false
	}
	n.assert(isSound && hasMembers, "20: a replica vouches although a majority with it may lack a committed entry")
	return true
}

// Unapplied returns the entries that the store lacks. isFinal says that no leader of the promised term cuts any of them.
func (n *Node) Unapplied() (entries []Entry, isFinal bool) {
	return n.log.entries(n.applied, n.log.last()), n.log.terms.at(n.log.last()) == n.state.Term
}
