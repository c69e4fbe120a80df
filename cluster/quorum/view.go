package quorum

import (
	"cmp"
	"fmt"
	"math/bits"
	"slices"
	"sync/atomic"
	"unsafe"

	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/storage/invariant"
	"kvstore/storage/prefetch"
)

// View is the ring as requests use it: every lookup is an array access. A view never changes; a new
// ring makes a new view.
type View struct {
	Serial uint32 // number of the view at this node
	// Leaving says that the node is about to stop. It refuses writes that other nodes forward.
	Leaving bool
	// HasSoleCopies says that some partition has only one replica.
	HasSoleCopies bool
	// LogFrom is the wire.Message.LogFrom of a request that begins with this view.
	LogFrom    uint64
	Ring       *ring.Ring
	Epoch      ring.Epoch // see EpochOf
	Self       ring.NodeID
	Peers      []*Peer       // by member index
	CoReplicas []*Peer       // those that share a partition with this node
	Placements []Placement   // by partition
	Local      []int8        // by partition: this node's position in the preference list, -1 if none
	Firsts     []ring.NodeID // by partition: the first replica
	Since      []ring.Epoch  // by partition: the first epoch known to have this list and this move
	Moves      []Move        // by partition; nil if no partition moves
	// Lists has, by partition, the members that get writes: its preference list, followed by the
	// partner of a replica that moves.
	Lists    [][]uint16
	home     string       // this node's data centre
	starting *atomic.Bool // see nodestate.Node.SetStarting
	// fallbacks is a cache, by partition; see fallbacksOf.
	fallbacks []atomic.Pointer[[]uint16]
}

// NewView derives a view from a ring. get returns the peer with an id, which successive views
// share. before is the view that it follows, or nil.
func NewView(before *View, r *ring.Ring, self ring.NodeID, starting *atomic.Bool, get func(ring.NodeID) *Peer) *View {
	v := &View{
		Ring: r, Epoch: EpochOf(r), Self: self, starting: starting,
		Peers:      make([]*Peer, len(r.Members)),
		Placements: make([]Placement, r.Q),
		Local:      make([]int8, r.Q),
		Firsts:     make([]ring.NodeID, r.Q),
		Since:      make([]ring.Epoch, r.Q),
		Lists:      make([][]uint16, r.Q),
		fallbacks:  make([]atomic.Pointer[[]uint16], r.Q),
	}
	for i := range r.Members {
		v.Peers[i] = get(r.Members[i].ID)
	}
	for _, id := range r.CoReplicas(self) {
		v.CoReplicas = append(v.CoReplicas, get(id))
	}
	if m := r.Member(self); m != nil {
		v.home = m.DC
	}
	for p := range v.Placements {
		v.Local[p] = -1
		v.Lists[p] = r.ReplicaIndexes(ring.Partition(p))
		v.Placements[p] = v.placementOf(v.Lists[p])
		v.HasSoleCopies = v.HasSoleCopies || len(v.Lists[p]) == 1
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
	v.setApart()
	if v.compareWith(before); before != nil {
		v.Serial, v.Leaving = before.Serial+1, before.Leaving
	}
	if invariant.Enabled {
		v.checkPositions()
	}
	return v
}

// checkPositions panics if a node has two positions in a partition. A tally would count it twice.
func (v *View) checkPositions() {
	for p, list := range v.Lists {
		for pos, member := range list {
			if slices.Contains(list[:pos], member) {
				panic(fmt.Sprintf("quorum: a node has two positions in partition %d", p))
			}
		}
	}
}

// AsLeaving returns the same view for a node that is about to stop.
func (v *View) AsLeaving() *View {
	leaving := *v
	leaving.Leaving = true
	return &leaving
}

// WithLogFrom returns the same view with a LogFrom. A request that goes on by a newer view keeps its own.
func (v *View) WithLogFrom(position uint64) *View {
	if v.LogFrom == position {
		return v
	}
	other := *v
	other.LogFrom = position
	return &other
}

// compareWith finds out which partitions have changed since the view before, which may be nil.
func (v *View) compareWith(before *View) {
	if before != nil && fences(v.Ring, before.Ring) {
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

// fences reports whether a ring changes all partitions of the one before, although it may keep their replicas. Both
// steps of a doubling or of the switch to logs do, and so does the choice of other leads. The second member ends a single
// node's direct stores.
func fences(r, before *ring.Ring) bool {
	endsSolitude := len(before.Members) == 1 && len(r.Members) > 1
	isStep := r.Preparing || r.Q != before.Q || r.BeginsLogs(before)
	return isStep || r.LocalPrimaries != before.LocalPrimaries || endsSolitude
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

// Changed reports whether a partition has another list or another move than in an older view, or this
// node has ceased to be its fallback. A former fallback must store nothing more, because replicas
// stop asking it before they collect tombstones.
func (v *View) Changed(p ring.Partition, older *View) bool {
	if v == older {
		return false
	}
	return v.Since[p] > older.Epoch || !v.isNeighbour(p) && (older.Ring.Q != v.Ring.Q || older.isNeighbour(p))
}

// isNeighbour reports whether this node may store writes of a partition.
func (v *View) isNeighbour(p ring.Partition) bool { return v.Stores(p) || v.FallbackAt(p, v.Self) >= 0 }

// Together reports whether one write may have keys of two partitions: they are the same, or halves that have had
// the same nodes since their doubling. A write that has begun before it can have keys of both.
func (v *View) Together(p, q ring.Partition) bool {
	if p == q {
		return true
	}
	areHalves := int(p^q)%v.Ring.FirstQ() == 0
	return areHalves && v.Since[p] == v.Since[q] && v.restOnSameNodes(p, q)
}

// restOnSameNodes reports whether two partitions have the same replicas, and neither moves.
func (v *View) restOnSameNodes(p, q ring.Partition) bool {
	return v.MoveOf(p) == Move{} && v.MoveOf(q) == Move{} && sameSet(v.Ring.Replicas(p), v.Ring.Replicas(q))
}

// placementOf derives the placement of a preference list.
func (v *View) placementOf(members []uint16) (p Placement) {
	p.N = len(members)
	var names [MaxGroups]string
	for i, m := range members {
		dc := v.Ring.Members[m].DC
		if dc == v.home {
			p.Local |= 1 << uint(i)
		}
		g := 0
		for g < p.NumDCs && names[g] != dc {
			g++
		}
		if g == p.NumDCs && p.NumDCs < MaxGroups {
			names[g] = dc
			p.NumDCs++
		}
		p.DCs[min(g, MaxGroups-1)] |= 1 << uint(i)
	}
	p.Ordered = p.orderedPositions()
	return p
}

// Reachable returns the positions of a partition's replicas, and of the partner, that can be used,
// and those of them that answer promptly.
func (v *View) Reachable(p ring.Partition) (usable, prompt uint64) {
	usable, prompt, _ = v.Survey(p)
	return usable, prompt
}

// ReachesMajority reports whether most replicas of a partition can be reached.
func (v *View) ReachesMajority(p ring.Partition) bool {
	usable, _ := v.Reachable(p)
	return 2*bits.OnesCount64(usable&v.Placements[p].All()) > v.Placements[p].N
}

// Survey is Reachable with the positions whose reach is unknown. The reach of nodes changes at any
// time, so a decision that needs all three sets must take them from one survey.
func (v *View) Survey(p ring.Partition) (usable, prompt, unknown uint64) {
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

// WithoutOutliers takes the outliers out of a set of positions, unless it has no others.
func (v *View) WithoutOutliers(p ring.Partition, positions uint64) uint64 {
	return v.without(p, positions, (*Peer).IsOutlier)
}

// WithoutUnfilled is WithoutOutliers for the nodes that are being filled.
func (v *View) WithoutUnfilled(p ring.Partition, positions uint64) uint64 {
	return v.without(p, positions, (*Peer).IsUnfilled)
}

func (v *View) without(p ring.Partition, positions uint64, matches func(*Peer) bool) uint64 {
	others := positions
	for set := positions; set != 0; set &= set - 1 {
		if pos := bits.TrailingZeros64(set); matches(v.PeerAt(p, pos)) {
			others &^= 1 << uint(pos)
		}
	}
	return cmp.Or(others, positions)
}

// PlacementFor returns a partition's placement for another coordinator, whose data centre is the
// local one.
func (v *View) PlacementFor(p ring.Partition, coordinator ring.NodeID) Placement {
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
func (v *View) PeerAt(p ring.Partition, pos int) *Peer { return v.Peers[v.Lists[p][pos]] }

// IDAt returns the node at a position of a partition's preference list, or its partner.
func (v *View) IDAt(p ring.Partition, pos int) ring.NodeID { return v.PeerAt(p, pos).ID }

// ReplicaPosition returns the position of a node in a partition's preference list, -1 if it has
// none. The position of the partner is the one behind the list.
func (v *View) ReplicaPosition(p ring.Partition, id ring.NodeID) int {
	for i, m := range v.Lists[p] {
		if v.Peers[m].ID == id {
			return i
		}
	}
	return -1
}

// Stores reports whether this node stores the writes of a partition, as a replica or as the
// partner.
func (v *View) Stores(p ring.Partition) bool {
	return v.Local[p] >= 0 || v.ReplicaPosition(p, v.Self) >= 0
}

// MemberHere returns this node's number among the members that can run a write; see MemberAt.
func (v *View) MemberHere(p ring.Partition) int {
	if here := int(v.Local[p]); here >= 0 {
		return here
	}
	return v.Placements[p].N + v.FallbackAt(p, v.Self)
}

// Syncable returns the positions of a set whose nodes answer promptly, and know Sync.
func (v *View) Syncable(p ring.Partition, positions uint64) uint64 {
	for set := positions; set != 0; set &= set - 1 {
		pos := bits.TrailingZeros64(set)
		if to := v.PeerAt(p, pos); to.Reach() != Up {
			positions &^= 1 << uint(pos)
		}
	}
	return positions
}

// OrdersLike reports whether the objects of a partition take the same ways as by an older view.
func (v *View) OrdersLike(before *View, p ring.Partition) bool {
	return v.Since[p] <= before.Epoch && before.Placements[p].Ordered == v.Placements[p].Ordered && slices.Equal(before.Ring.Replicas(p), v.Ring.Replicas(p))
}

// TakesAnyEpoch reports whether an object is merged by whichever ring it was sent: no node counts on the answer.
func (v *View) TakesAnyEpoch(p ring.Partition, flags wire.Flags) bool {
	return flags&wire.NoAck != 0 && v.Stores(p)
}

// Prefetch has the processor load what the view knows of a partition.
func (v *View) Prefetch(p ring.Partition) {
	prefetch.Line(unsafe.Pointer(&v.Placements[p]))
	prefetch.Line(unsafe.Pointer(&v.Lists[p]))
}
