package coordinator

import (
	"fmt"
	"slices"
	"sync/atomic"

	"kvstore/cluster/internal/invariant"
	"kvstore/cluster/ring"
)

// view is the ring as requests use it: every lookup is an array access. A view never changes; a new
// ring makes a new view.
type view struct {
	Serial uint32 // number of the view at this node
	// Leaving says that the node is about to stop. It refuses writes that other nodes forward.
	Leaving    bool
	Ring       *ring.Ring
	Epoch      ring.Epoch // see EpochOf
	Self       ring.NodeID
	Peers      []*peer       // by member index
	Placements []placement   // by partition
	Local      []int8        // by partition: this node's position in the preference list, -1 if none
	Firsts     []ring.NodeID // by partition: the first replica
	Since      []ring.Epoch  // by partition: the first epoch known to have this list and this move
	Moves      []move        // by partition; nil if no partition moves
	// Lists has, by partition, the members that get writes: its preference list, followed by the
	// partner of a replica that moves.
	Lists    [][]uint16
	starting *atomic.Bool // see Coordinator.SetStarting
	// fallbacks is a cache, by partition; see fallbacksOf.
	fallbacks []atomic.Pointer[[]uint16]
}

// newView derives a view from a ring. get returns the peer with an id, which successive views
// share. before is the view that it follows, or nil.
func newView(before *view, r *ring.Ring, self ring.NodeID, starting *atomic.Bool, get func(ring.NodeID) *peer) *view {
	v := &view{
		Ring: r, Epoch: EpochOf(r), Self: self, starting: starting,
		Peers:      make([]*peer, len(r.Members)),
		Placements: make([]placement, r.Q),
		Local:      make([]int8, r.Q),
		Firsts:     make([]ring.NodeID, r.Q),
		Since:      make([]ring.Epoch, r.Q),
		Lists:      make([][]uint16, r.Q),
		fallbacks:  make([]atomic.Pointer[[]uint16], r.Q),
	}
	for i := range r.Members {
		v.Peers[i] = get(r.Members[i].ID)
	}
	home := ""
	if m := r.Member(self); m != nil {
		home = m.DC
	}
	for p := range v.Placements {
		v.Local[p] = -1
		v.Lists[p] = r.ReplicaIndexes(ring.Partition(p))
		v.Placements[p] = v.placementOf(v.Lists[p], home)
		for i, id := range r.Replicas(ring.Partition(p)) {
			if i == 0 {
				v.Firsts[p] = id
			}
			if id == self {
				v.Local[p] = int8(i)
			}
		}
	}
	v.addPartners()
	if v.compareWith(before); before != nil {
		v.Serial, v.Leaving = before.Serial+1, before.Leaving
	}
	if invariant.Enabled {
		v.checkPositions()
	}
	return v
}

// checkPositions panics if a node has two positions in a partition. A tally would count it twice.
func (v *view) checkPositions() {
	for p, list := range v.Lists {
		for pos, member := range list {
			if slices.Contains(list[:pos], member) {
				panic(fmt.Sprintf("quorum: a node has two positions in partition %d", p))
			}
		}
	}
}

// AsLeaving returns the same view for a node that is about to stop.
func (v *view) AsLeaving() *view {
	leaving := *v
	leaving.Leaving = true
	return &leaving
}

// compareWith finds out which partitions have changed since the view before, which may be nil.
func (v *view) compareWith(before *view) {
	if before == nil || before.Ring.Q != v.Ring.Q {
		before = nil
	}
	for i := range v.Since {
		p := ring.Partition(i)
		v.Since[p] = v.Epoch
		if before != nil && before.MoveOf(p) == v.MoveOf(p) && sameSet(before.Ring.Replicas(p), v.Ring.Replicas(p)) {
			v.Since[p] = before.Since[p]
		}
	}
}

func sameSet(a, b []ring.NodeID) bool {
	if len(a) != len(b) {
		return false
	}
	for _, id := range a {
		if !slices.Contains(b, id) {
			return false
		}
	}
	return true
}

// Changed reports whether a partition has another list or another move than in an older view.
func (v *view) Changed(p ring.Partition, older *view) bool {
	return v != older && v.Since[p] > older.Epoch
}

// placementOf derives the placement of a preference list.
func (v *view) placementOf(members []uint16, home string) (p placement) {
	p.N = len(members)
	var names [maxGroups]string
	for i, m := range members {
		dc := v.Ring.Members[m].DC
		if dc == home {
			p.Local |= 1 << uint(i)
		}
		g := 0
		for g < p.NumDCs && names[g] != dc {
			g++
		}
		if g == p.NumDCs && p.NumDCs < maxGroups {
			names[g] = dc
			p.NumDCs++
		}
		p.DCs[min(g, maxGroups-1)] |= 1 << uint(i)
	}
	p.Ordered = p.orderedPositions()
	return p
}

// Reachable returns the positions of a partition's replicas, and of the partner, that can be used,
// and those of them that answer promptly.
func (v *view) Reachable(p ring.Partition) (usable, prompt uint64) {
	usable, prompt, _ = v.Survey(p)
	return usable, prompt
}

// Survey is reachable with the positions whose reach is unknown. The reach of nodes changes at any
// time, so a decision that needs all three sets must take them from one survey.
func (v *view) Survey(p ring.Partition) (usable, prompt, unknown uint64) {
	for i, m := range v.Lists[p] {
		bit := uint64(1) << uint(i)
		if v.Peers[m].ID == v.Self {
			usable, prompt = usable|bit, prompt|bit
			continue
		}
		switch v.Peers[m].Reach() {
		case Up:
			if usable |= bit; !v.Peers[m].leaving.Load() {
				prompt |= bit
			}
		case Slow, Suspect:
			usable |= bit
		case Unknown:
			unknown |= bit
		}
	}
	if usable == 0 && v.starting.Load() {
		unknown = v.Placements[p].Writers()
	}
	return usable, prompt, unknown
}

// PlacementFor returns a partition's placement for another coordinator, whose data centre is the
// local one.
func (v *view) PlacementFor(p ring.Partition, coordinator ring.NodeID) placement {
	place := v.Placements[p]
	m := v.Ring.Member(coordinator)
	if m == nil {
		return place
	}
	place.Local = 0
	for i, r := range v.Ring.ReplicaIndexes(p) {
		if v.Ring.Members[r].DC == m.DC {
			place.Local |= 1 << uint(i)
		}
	}
	return place
}

// PeerAt returns the peer at a position of a partition's preference list, or its partner.
func (v *view) PeerAt(p ring.Partition, pos int) *peer { return v.Peers[v.Lists[p][pos]] }

// IDAt returns the node at a position of a partition's preference list, or its partner.
func (v *view) IDAt(p ring.Partition, pos int) ring.NodeID { return v.PeerAt(p, pos).ID }

// ReplicaPosition returns the position of a node in a partition's preference list, -1 if it has
// none. The position of the partner is the one behind the list.
func (v *view) ReplicaPosition(p ring.Partition, id ring.NodeID) int {
	for i, m := range v.Lists[p] {
		if v.Peers[m].ID == id {
			return i
		}
	}
	return -1
}

// Stores reports whether this node stores the writes of a partition, as a replica or as the
// partner.
func (v *view) Stores(p ring.Partition) bool {
	return v.Local[p] >= 0 || v.ReplicaPosition(p, v.Self) >= 0
}
