package spare

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"kvstore/cluster/ring"
)

// stage is how far a node is with its stop. The numbers travel between nodes.
type stage int32

const (
	stays stage = iota
	waits       // it wants to stop, and serves meanwhile
	goes
)

// standing is what a member says of itself.
type standing struct {
	Stage    stage
	Reliable []ring.Partition // ascending
}

func (s *standing) has(p ring.Partition) bool {
	_, found := slices.BinarySearch(s.Reliable, p)
	return found
}

// lacking returns the partitions that a member replicates without a reliable copy.
func (s *standing) lacking(r *ring.Ring, id ring.NodeID) []ring.Partition {
	return slices.DeleteFunc(heldBy(r, id), s.has)
}

func heldBy(r *ring.Ring, id ring.NodeID) (ps []ring.Partition) {
	for p := range ring.Partition(r.Q) {
		if r.Holds(p, id) {
			ps = append(ps, p)
		}
	}
	return ps
}

// survey has the standing of this node and of all members that it can use. Its methods are pure.
type survey struct {
	ring    *ring.Ring
	self    ring.NodeID
	members map[ring.NodeID]*standing
}

// absence says why requests cannot count on a member, or is "".
func (s survey) absence(id ring.NodeID) string {
	switch name, m := s.ring.Member(id).Name, s.members[id]; {
	case m == nil:
		return name + " is down"
	case m.Stage == goes:
		return name + " is stopping"
	}
	return ""
}

// defect says why a position of a partition's list does not count towards a quorum, or is "".
func (s survey) defect(p ring.Partition, position int) string {
	id := s.ring.Replicas(p)[position]
	if why := s.absence(id); why != "" {
		return why
	}
	if !s.members[id].has(p) {
		return s.ring.Member(id).Name + " lacks data or votes"
	}
	if at, partner, ok := s.ring.Partner(p); ok && at == position {
		return s.absence(partner)
	}
	return ""
}

// isMendable reports whether a partition has a reliable copy. Without one, no waiting brings back its quorum.
func (s survey) isMendable(p ring.Partition) bool {
	return slices.ContainsFunc(s.ring.Replicas(p), func(id ring.NodeID) bool { return s.members[id] != nil && s.members[id].has(p) })
}

// ownPosition returns the position of a partition's list that needs this node, or -1.
func (s survey) ownPosition(p ring.Partition) int {
	if at, partner, ok := s.ring.Partner(p); ok && partner == s.self {
		return at
	}
	return slices.Index(s.ring.Replicas(p), s.self)
}

// obstacles returns the defects because of which a partition's replicas in a data centre have no majority without
// this node. The empty name stands for all replicas. Fewer than three never have one, so no waiting helps them.
func (s survey) obstacles(p ring.Partition, dc string) (defects []string) {
	own, all := s.ownPosition(p), 0
	for position, id := range s.ring.Replicas(p) {
		if dc != "" && s.ring.Member(id).DC != dc {
			continue
		}
		all++
		if why := s.defect(p, position); why != "" && position != own {
			defects = append(defects, why)
		}
	}
	if left := all - 1 - len(defects); all < 3 || 2*left > all {
		return nil
	}
	return defects
}

// anyStays reports whether another member wants to go on.
func (s survey) anyStays() bool {
	for id, m := range s.members {
		if id != s.self && m.Stage == stays {
			return true
		}
	}
	return false
}

// mayStop implements Judge.MayStop.
func (s survey) mayStop() error {
	self := s.ring.Member(s.self)
	if self == nil || !s.anyStays() {
		return nil
	}
	partitions, reasons := 0, map[string]bool{}
	for p := range ring.Partition(s.ring.Q) {
		if s.ownPosition(p) < 0 || !s.isMendable(p) {
			continue
		}
		defects := s.obstacles(p, "")
		if len(s.ring.PerDC) > 0 {
			defects = append(defects, s.obstacles(p, self.DC)...)
		}
		for _, why := range defects {
			reasons[why] = true
		}
		partitions += min(len(defects), 1)
	}
	if partitions == 0 {
		return nil
	}
	return fmt.Errorf("%d partitions have no quorum without %s: %s", partitions, self.Name, strings.Join(slices.Sorted(maps.Keys(reasons)), ", "))
}

// lacks returns the number of copies that a member has lost and can get back. The replacement of a removed member
// has lost nothing.
func (s survey) lacks(id ring.NodeID) (copies int) {
	for _, p := range s.members[id].lacking(s.ring, id) {
		position, unfilled := s.ring.Unfilled(p)
		if isNew := unfilled && s.ring.Replicas(p)[position] == id; !isNew && s.isMendable(p) {
			copies++
		}
	}
	return copies
}

// stepsBack implements Judge.StepsBack. A majority of the members must be left for the clients.
func (s survey) stepsBack() error {
	copies, fit := s.lacks(s.self), 0
	for id, m := range s.members {
		if m.Stage == stays && s.lacks(id) == 0 {
			fit++
		}
	}
	if copies == 0 || 2*fit <= len(s.ring.Voters()) {
		return nil
	}
	return fmt.Errorf("the node lacks the data or its vote in %d partitions, and other nodes can take its clients", copies)
}
