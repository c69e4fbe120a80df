package spare

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"kvstore/cluster/ring"
	"kvstore/storage/plural"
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
	Refuses  bool             `json:",omitempty"` // it takes no writes
	Allowed  bool             `json:",omitempty"` // see Judge.AllowStops

	isSilent bool // it has not answered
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
	// stopping has the members that have said that they stop: true if they did while this node wanted to.
	stopping map[ring.NodeID]bool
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
	if at, ok := s.ring.Unfilled(p); !s.members[id].has(p) || ok && at == position {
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

// isHopeless reports whether all replicas of a partition have said that they lack it. No waiting helps then.
func (s survey) isHopeless(p ring.Partition) bool {
	return !s.isMendable(p) && !slices.ContainsFunc(s.ring.Replicas(p), func(id ring.NodeID) bool {
		return !s.hasAnswered(id) && s.ring.Member(id).State != ring.Removed
	})
}

func (s survey) hasAnswered(id ring.NodeID) bool {
	return s.members[id] != nil && !s.members[id].isSilent
}

func (s survey) refuses(id ring.NodeID) bool { return s.members[id] != nil && s.members[id].Refuses }

// positionOf returns the position of a partition's list that needs a member, or -1.
func (s survey) positionOf(p ring.Partition, id ring.NodeID) int {
	if at, partner, ok := s.ring.Partner(p); ok && partner == id {
		return at
	}
	return slices.Index(s.ring.Replicas(p), id)
}

// leastToSpare is the least number of replicas that have a majority without one of them.
const leastToSpare = 3

// expected lowers the replicas that were asked for to the number of members that the cluster has ever had for them.
// A cluster that was built of two nodes awaits no third replica, and has to be restarted too.
func (s survey) expected(asked ring.DCReplicas) ring.DCReplicas {
	members := len(s.ring.Gone) // their data centres are unknown
	for _, m := range s.ring.Members {
		if m.Weight > 0 && (asked.DC == "" || m.DC == asked.DC) {
			members++
		}
	}
	asked.N = min(asked.N, members)
	return asked
}

// obstacles returns why a partition's replicas in a data centre have no majority without a member. The empty name
// stands for all replicas. An operator who has asked for too few to spare one has accepted that.
func (s survey) obstacles(p ring.Partition, without ring.NodeID, asked ring.DCReplicas) (defects []string) {
	own, all := s.positionOf(p, without), 0
	for position, id := range s.ring.Replicas(p) {
		if asked.DC != "" && s.ring.Member(id).DC != asked.DC {
			continue
		}
		all++
		why := s.defect(p, position)
		if s.refuses(without) && s.refuses(id) { // both serve only reads, and may need a restart to get better
			why = s.absence(id)
		}
		if why != "" && position != own {
			defects = append(defects, why)
		}
	}
	switch left := all - 1 - len(defects); {
	case 2*left > all || max(all, asked.N) < leastToSpare:
		return nil
	case all < asked.N:
		return append(defects, fmt.Sprintf("they have only %d of %d replicas", all, asked.N))
	}
	return defects
}

// spares returns why the cluster cannot spare a member, or nil. All guards of stops rest on it. A single node is
// no cluster.
func (s survey) spares(m *ring.Member) error {
	if m == nil || len(s.ring.Members) == 1 {
		return nil
	}
	groups := []ring.DCReplicas{s.expected(ring.DCReplicas{N: s.ring.N})}
	for _, asked := range s.ring.PerDC {
		if asked.DC == m.DC {
			groups = append(groups, s.expected(asked))
		}
	}
	partitions, reasons := 0, map[string]bool{}
	for p := range ring.Partition(s.ring.Q) {
		if s.positionOf(p, m.ID) < 0 || s.isHopeless(p) {
			continue
		}
		var defects []string
		for _, asked := range groups {
			defects = append(defects, s.obstacles(p, m.ID, asked)...)
		}
		for _, why := range defects {
			reasons[why] = true
		}
		partitions += min(len(defects), 1)
	}
	if partitions == 0 {
		return nil
	}
	return fmt.Errorf("%s no quorum without %s: %s",
		plural.Either(partitions, "partition has", "partitions have"), m.Name, strings.Join(slices.Sorted(maps.Keys(reasons)), ", "))
}

// sparesAny implements Judge.AnyMayStop.
func (s survey) sparesAny() error {
	for i := range s.ring.Members {
		if err := s.spares(&s.ring.Members[i]); err != nil {
			return err
		}
	}
	return nil
}

// allStop reports whether the whole cluster is being stopped. It is not while this node stays.
func (s survey) allStop() bool {
	all, together, earlier := 0, 0, 0
	for _, m := range s.ring.Members {
		if !m.IsVoter() && s.members[m.ID] == nil {
			continue
		}
		all++
		switch isRecent, hasSaid := s.stopping[m.ID]; {
		case s.hasAnswered(m.ID) && s.members[m.ID].Stage == stays:
			return false
		case s.hasAnswered(m.ID) || isRecent:
			together++
		case hasSaid:
			earlier++
		case s.members[m.ID] != nil: // it runs
			return false
		}
	}
	return together+earlier == all || 2*together > all
}

// mayStop implements Judge.MayStop.
func (s survey) mayStop() error {
	if s.members[s.self].Allowed || s.allStop() {
		return nil
	}
	return s.spares(s.ring.Member(s.self))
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
	return fmt.Errorf("the node lacks the data or its vote in %s, and other nodes can take its clients", plural.Of(copies, "partition"))
}

// Underreplicated returns the number of partitions that have fewer replicas than were asked for. A single node has none.
func Underreplicated(r *ring.Ring) (partitions int) {
	if r == nil || len(r.Members) == 1 {
		return 0
	}
	for p := range ring.Partition(r.Q) {
		replicas := 0
		for _, i := range r.ReplicaIndexes(p) {
			if r.Members[i].State != ring.Removed {
				replicas++
			}
		}
		if replicas < r.N {
			partitions++
		}
	}
	return partitions
}
