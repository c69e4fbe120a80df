package raft

import "slices"

// A doubling gives the upper half of a partition a log of its own, its heir. The log of the whole, the origin, goes on for the
// lower half. No replica has to pause, and one that is away misses nothing:
//
//	each replica   opens the heir when it gets the ring. That heir waits, and takes no part in anything
//	the leader     appends the division: a membership with the same members, and more partitions
//	each replica   applies the division, or jumps over it. Then its heir begins (Bequeath, Inherit)
//
// The heir's log begins empty, in front of the records that the origin has left. It waits for the replica's origin, and not for
// the ring, so it never runs before the last entry on its keys.

// Partitions returns how many the ring has by this log. Runs and reads by a ring with fewer could use keys of an heir.
func (n *Node) Partitions() int { return n.Membership().Partitions }

// AppliedPartitions is Partitions by the entries that the store has.
func (n *Node) AppliedPartitions() int { return n.log.memberships.upTo(n.applied).last().Partitions }

// divide has the leader append the division that its target asks for. The members stay, so it waits for no other change.
func (n *Node) divide() {
	if m := n.Membership(); m.Partitions < n.target.Partitions {
		n.noteMembership(Membership{n.propose(Entry{}).Index, m.Epoch, n.target.Partitions, m.Members})
	}
}

// Bequeath returns the state with which an heir begins, if it is time for that. The heir is one of so many partitions.
func (n *Node) Bequeath(partitions int) (s State, isDue bool) {
	if n.state.AwaitsOrigin {
		return s, false
	}
	applied := n.log.memberships.upTo(n.applied)
	if !n.keeps(BequeathApplied) {
		applied = n.log.memberships
	}
	s = State{Standing: Votes, Horizon: n.state.Horizon}
	i := slices.IndexFunc(applied, func(m Membership) bool { return m.Partitions >= partitions })
	if i < 0 { // no leader tells a former replica of the division, so its heir begins like an entrant
		hasLeft := n.state.Hole != 0 && n.state.Standing != Votes
		s.Standing, s.Hole = Accepts, 1
		return s, !n.target.Has(n.config.Self) && (hasLeft || n.state.Term == 0)
	}
	n.assert(applied[i].Index <= n.applied, "19: an heir begins before the store has the division")
	if s.Term = n.log.terms.at(applied[i].Index); n.state.Hole != 0 && n.keeps(BequeathHole) {
		s.Standing, s.Hole = max(n.state.Standing, Accepts), 1
	}
	return s, true
}

// Inherit ends the wait of an heir. Its terms begin above that of the division, so its records follow those of the origin.
func (n *Node) Inherit(s State) {
	own := &n.state
	own.AwaitsOrigin, own.Term, own.Standing = false, max(own.Term, s.Term), min(own.Standing, s.Standing)
	own.Hole, own.Horizon = max(own.Hole, s.Hole), max(own.Horizon, s.Horizon)
	if n.saveState(); own.Standing == Abstains {
		n.beginRecall()
	}
}

// AwaitsOrigin returns that of the State.
func (n *Node) AwaitsOrigin() bool { return n.state.AwaitsOrigin }
