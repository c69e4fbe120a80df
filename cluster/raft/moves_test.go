package raft

import (
	"slices"

	"kvstore/cluster/ring"
)

// This file has the ring of a world, and the steps by which a search moves its replicas.

// placement is a ring. Its slices are never changed in place.
type placement struct {
	epoch    ring.Epoch
	replicas []ring.NodeID
	// partner takes the place of from, or is one more replica if that is 0. After the switch it is the former replica.
	partner, from ring.NodeID
	isSwitched    bool
	dead          []ring.NodeID
	doublings     int // stands for the number of partitions, of which only the order counts
}

// keys returns those of the log.
func (p placement) keys() keySet {
	if p.doublings > 0 {
		return allKeys &^ (1 << upperKey)
	}
	return allKeys
}

// double makes a ring with more partitions, unless some move.
func (w *world) double() {
	if next := w.ring; next.partner == 0 {
		next.doublings++
		w.setRing(next)
	}
}

func (p placement) target() Target {
	isInCluster := func(id ring.NodeID) bool { return !slices.Contains(p.dead, id) }
	return Target{Epoch: p.epoch, Partitions: p.doublings, Replicas: p.replicas, Partner: p.partner, IsInCluster: isInCluster, HasLosses: len(p.dead) > 0}
}

func without(ids []ring.NodeID, id ring.NodeID) []ring.NodeID {
	return slices.DeleteFunc(slices.Clone(ids), func(other ring.NodeID) bool { return other == id })
}

// setRing makes a ring the newest one. A node that is no replica any more stops campaigning at once, but may go on leading.
func (w *world) setRing(next placement) {
	next.epoch = w.ring.epoch + 1
	w.ring = next
	for _, m := range w.machines {
		if !m.isDown && !m.mayCampaign() {
			m.candidacy = nil
		}
	}
}

func (m *machine) adopt() {
	if m.ring.epoch != m.w.ring.epoch {
		m.ring = m.w.ring
		m.SetTarget(m.ring.target())
	}
}

func (m *machine) mayCampaign() bool {
	return slices.Contains(m.ring.replicas, m.id) && slices.Contains(m.w.ring.replicas, m.id)
}

func (m *machine) isDead() bool { return slices.Contains(m.w.ring.dead, m.id) }

// keepsForeignStore reports whether the machine has yet to leave.
func (m *machine) keepsForeignStore() bool {
	return !m.target.Has(m.id) && (m.Node.state.Hole == 0 || m.records != [keys]record{})
}

// leave takes one step towards the drop of a store that the ring does not need.
func (m *machine) leave() {
	switch {
	case !m.keepsForeignStore():
	case m.MayLeave():
		m.w.tell(m, "drops its store")
		m.w.counts.departures++
		for k := range keys {
			m.w.damage(m, k)
		}
	default:
		m.AskToLeave()
	}
}

// isMember reports whether the machine knows itself to be one.
func (m *machine) isMember() bool {
	return !m.isDown && m.Membership().Has(m.id) && m.Membership().Index <= m.Commit() && m.Copy().Hole == 0
}

func (m *machine) mayHandOver() bool {
	return m.isMember() && m.ring.epoch == m.w.ring.epoch && m.IsOnTarget()
}

// continueMove takes the next step of the move that is under way, if its driver is ready.
func (w *world) continueMove() {
	next := w.ring
	switch {
	case next.partner == 0:
		return
	case next.isSwitched:
		next.partner, next.from, next.isSwitched = 0, 0, false
	case w.machine(next.partner).ring.epoch != next.epoch || !w.machine(next.partner).isMember():
		return
	case next.from == 0:
		next.replicas, next.partner = append(slices.Clip(next.replicas), next.partner), 0
	default:
		next.replicas, next.partner, next.isSwitched = append(without(next.replicas, next.from), next.partner), next.from, true
	}
	w.setRing(next)
}

// planMove changes the ring as an operator would, with a machine in the middle of it.
func (s *search) planMove(m *machine) {
	next, from := s.ring, s.ring.replicas[s.IntN(len(s.ring.replicas))]
	isNew, others := !m.isDead() && !slices.Contains(next.replicas, m.id), without(next.replicas, from)
	hasNoLog := func(id ring.NodeID) bool { return s.machine(id).isDead() || s.machine(id).unflushed[0].applied == 0 }
	switch draw := s.IntN(8); {
	case next.isSwitched, next.partner != 0 && draw > 1:
		return
	case next.partner != 0:
		next.partner, next.from = 0, 0
	case s.machine(from).isDead() && isNew:
		next.replicas = append(others, m.id)
	case s.machine(from).isDead():
		next.replicas = others
	case isNew && draw < 2:
		next.partner = m.id
	case isNew:
		next.partner, next.from = m.id, from
	case draw == 0 && len(next.dead) < 2 && s.mayLose(s.machine(from)):
		s.kill(s.machine(from))
		next.dead = append(slices.Clip(next.dead), from)
	case draw < 4 && len(others) > 0 && !slices.ContainsFunc(others, hasNoLog) && s.machine(from).mayHandOver():
		next.replicas = others
	default:
		return
	}
	s.setRing(next)
}

// quorums returns the sets of machines whose majorities may be needed: the replicas, and each membership that may hold.
func (w *world) quorums() [][]ring.NodeID {
	sets, decided := [][]ring.NodeID{w.ring.replicas}, Index(0)
	for _, m := range w.machines {
		for _, members := range m.disk.state.Memberships {
			if w.isDecided(Position{m.disk.state.Terms.at(members.Index), members.Index}) {
				decided = max(decided, members.Index)
			}
		}
	}
	for _, m := range w.machines {
		for _, members := range slices.Concat(m.unflushed[0].state.Memberships, m.disk.state.Memberships, m.log.memberships) {
			if members.Index >= decided && !w.hasForked {
				sets = append(sets, members.Members)
			}
		}
	}
	return sets
}

// endMoves demands that the members become the replicas of the last ring, and that all others drop their stores.
func (s *search) endMoves() {
	s.sudden = 0
	s.heal()
	isUnsettled := func(m *machine) bool {
		if m.isDead() {
			return false
		}
		isReplica := m.target.Has(m.id)
		return m.ring.epoch != s.ring.epoch || m.keepsForeignStore() || isReplica && !(m.isMember() && m.IsOnTarget())
	}
	if !s.settle(false, func() bool { return s.ring.partner == 0 && !slices.ContainsFunc(s.machines, isUnsettled) }) {
		fail("the members do not reach their target" + s.show())
	}
}
