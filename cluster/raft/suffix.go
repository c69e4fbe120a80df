package raft

import "kvstore/cluster/ring"

// This file brings one log up to another: that of a follower to the leader's, or that of a candidate to a voter's.

// describeLog returns a message by which its receiver finds what this log lacks.
func (n *Node) describeLog(t MessageType, to ring.NodeID) Message {
	m := Message{Type: t, To: to, Last: n.log.position(n.log.last()), Commit: n.log.position(n.commit)}
	m.Terms = n.log.terms
	return m
}

// commonWith returns the last index that this log shares with a described one. mustJump says that the other replica has
// committed entries behind it, which only a loss at a majority explains.
func (n *Node) commonWith(m *Message) (common Index, mustJump bool) {
	common = min(n.log.terms.commonPrefix(m.Terms), n.log.last(), m.Last.Index)
	return common, common < m.Commit.Index
}

// suffixAfter returns the entries of one message for a log that is equal to this one up to an index. Only the last of them
// may exceed some room.
func (n *Node) suffixAfter(prev Index, mustJump bool, room int64) Suffix {
	s := Suffix{Prev: n.log.position(prev)}
	if mustJump || prev < n.log.base {
		if prev = n.log.base; !n.keeps(JumpToDecided) {
			prev = n.log.last()
		}
		s = n.jumpTo(prev)
	}
	last := n.log.reach(n.log.offset(prev) + min(n.config.MessageSize, room))
	if s.Entries = n.log.entries(prev, last); !s.IsJump {
		s.Memberships = n.log.memberships.between(prev, last)
	}
	return s
}

// jumpTo returns a Suffix without entries that any log can take.
func (n *Node) jumpTo(i Index) Suffix {
	n.assert(i <= n.commit, "6: the target of a jump is not committed")
	return Suffix{Prev: n.log.position(i), Memberships: n.log.memberships, IsJump: true, Terms: n.log.terms, Horizon: n.state.Horizon}
}

// sendSuffix sends a message with a Suffix. With lazy flushes, no disk may have the entries before a jump yet. A power
// failure could then leave a log that has passed them, and no store with their effects. Later messages wait too, or the
// receiver would reject them.
func (n *Node) sendSuffix(m Message) {
	needsFlush := m.IsJump && n.config.FlushesLazily
	switch after := n.out.holdsUntil(m.To); {
	case needsFlush && n.keeps(FlushJump):
		n.sendAfterFlush(m)
	case after != 0:
		n.sendAfter(after, m)
	default:
		n.assert(!needsFlush, "13: the target of a jump is not flushed")
		n.send(m)
	}
}

// takeSuffix adds the entries to the log, and cuts those that conflict. It returns false if the log lacks their place.
func (n *Node) takeSuffix(s *Suffix) bool {
	if s.IsJump && !n.jump(s) || !n.log.has(s.Prev) {
		return false
	}
	for _, e := range s.Entries {
		switch {
		case n.log.has(e.Position):
			continue
		case e.Index <= n.commit:
			return false // the sender answers the rejection with a jump
		case e.Index <= n.log.last():
			n.cutLog(e.Index - 1)
		}
		n.appendEntry(e)
		for _, m := range s.Memberships.between(e.Index-1, e.Index) {
			n.noteMembership(m)
		}
	}
	return true
}

func (n *Node) cutLog(last Index) {
	n.log.cut(last)
	n.out.next.Cut, n.out.isStateChanged = n.out.next.Cut || last < n.out.written, true
	n.out.forgetAfter(last)
}

// jump restarts the log at the place of a Suffix, unless it has that place. It returns false while it waits for the applier.
func (n *Node) jump(s *Suffix) bool {
	common := min(n.log.terms.commonPrefix(s.Terms), n.log.last())
	hasDiverged, target := common < n.commit, s.Prev.Index
	if common >= target && !hasDiverged {
		return true
	}
	// The entries before the target are committed, and this replica may be the only living one that has them.
	if n.keeps(ApplyBeforeJump) {
		n.commitUpTo(common)
	}
	if n.awaitsApplier = n.applied < n.commit; n.awaitsApplier {
		return false
	}
	n.assert(n.applied >= common, "6: a jump drops committed entries that the store lacks")
	if n.state.Hole == 0 {
		n.intact = n.applied
	}
	if hasDiverged { // what it knows of indexes is of another history
		n.losses, n.intact = n.losses+1, 0
		n.state.Hole, n.state.Repaired, n.compared, n.out.hasDiverged = 0, 0, 0, true
		if n.upstream != nil {
			n.upstream.match = 0
		}
	}
	n.log, n.commit, n.applied = newLog(s.Terms.upTo(target), s.Memberships.upTo(target), target), target, target
	n.state.Hole, n.state.Horizon = max(n.state.Hole, target, 1), max(n.state.Horizon, s.Horizon)
	n.saveState()
	n.out.forgetAfter(min(common, target))
	n.out.next.Restart, n.out.written, n.out.handed = true, target, target
	n.closeHole() // a comparison may have covered the target
	return true
}

// resumeJump asks for the Suffix again whose jump has waited for the applier.
func (n *Node) resumeJump() {
	if !n.awaitsApplier || n.applied < n.commit {
		return
	}
	n.awaitsApplier = false
	switch {
	case n.upstream != nil:
		n.upstream.isRejected = true
	case n.candidacy != nil:
		n.fetchOrLead()
	}
}
