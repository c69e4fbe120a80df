package ring

import "slices"

// fallbackRoom counts how many more fallbacks a partition may have. Each data centre has one for each
// of its replicas and a spare one, because local levels use no others. The data centres without a
// replica share spareFallbacks.
type fallbackRoom struct {
	dcs   [MaxReplicas]string
	left  dcCounts
	count int // of dcs
}

// dcCounts has a number for each index in fallbackRoom.dcs. The next one is for all other data centres.
type dcCounts [MaxReplicas + 1]int

// memberSet is a set of indexes of members, or of numbers of racks.
type memberSet [MaxMembers / 64]uint64

func (s *memberSet) add(m uint16)      { s[m/64] |= 1 << (m % 64) }
func (s *memberSet) remove(m uint16)   { s[m/64] &^= 1 << (m % 64) }
func (s *memberSet) has(m uint16) bool { return s[m/64]>>(m%64)&1 != 0 }

// census counts the members that may be fallbacks. So a search knows how many it will find, and stops there.
type census struct {
	all    int
	byDC   map[string]int
	byRack []int
}

func (r *Ring) takeCensus() {
	r.census = census{byDC: map[string]int{}, byRack: make([]int, int(slices.Max(r.racks))+1)}
	for m, rack := range r.racks {
		if r.eligible.has(uint16(m)) {
			r.census.all++
			r.census.byDC[r.Members[m].DC]++
			r.census.byRack[rack]++
		}
	}
}

// countCandidates counts the possible fallbacks outside and inside the crowded racks, without the writers.
// Each crowded rack has a writer.
func (r *Ring) countCandidates(room *fallbackRoom, writers []uint16, crowded memberSet) (apart, beside dcCounts) {
	apart[room.count] = r.census.all
	for at, dc := range room.dcs[:room.count] {
		apart[at] = r.census.byDC[dc]
		apart[room.count] -= apart[at]
	}
	uncounted := crowded
	for i, m := range writers {
		at, rack := room.index(r.Members[m].DC), r.racks[m]
		if uncounted.has(rack) {
			uncounted.remove(rack)
			apart[at] -= r.census.byRack[rack]
			beside[at] += r.census.byRack[rack]
		}
		switch {
		case !r.eligible.has(m), slices.Contains(writers[:i], m):
		case crowded.has(rack):
			beside[at]--
		default:
			apart[at]--
		}
	}
	return apart, beside
}

// spareFallbacks lets a data centre without replicas reach the default quorum while it is cut off.
const spareFallbacks = 2

func (r *Ring) fallbackRoomOf(p Partition) (room fallbackRoom) {
	for _, m := range r.ReplicaIndexes(p) {
		at := room.index(r.Members[m].DC)
		if at == room.count {
			room.dcs[at], room.left[at] = r.Members[m].DC, 1
			room.count++
		}
		room.left[at]++
	}
	room.left[room.count] = spareFallbacks
	return room
}

func (f *fallbackRoom) index(dc string) int {
	if at := slices.Index(f.dcs[:f.count], dc); at >= 0 {
		return at
	}
	return f.count
}

// fits returns for how many of some candidates there is room.
func (f *fallbackRoom) fits(candidates dcCounts) (count int) {
	for at, left := range f.left {
		count += min(max(left, 0), candidates[at])
	}
	return count
}

// take reports whether there is room for a node of a data centre, and counts it.
func (f *fallbackRoom) take(dc string) bool {
	at := f.index(dc)
	f.left[at]--
	return f.left[at] >= 0
}

// Neighbours returns the nodes that may store writes of a partition by this ring: its replicas, the
// partner of one, and its fallbacks.
func (r *Ring) Neighbours(p Partition) []NodeID {
	ids := slices.Clone(r.Replicas(p))
	if _, partner, ok := r.Partner(p); ok {
		ids = append(ids, partner)
	}
	return r.Fallbacks(p, ids)
}

// CoReplicas returns the other members that are replicas of a partition together with a node, in the
// order of their ids.
func (r *Ring) CoReplicas(id NodeID) (ids []NodeID) {
	shares := make([]bool, len(r.Members))
	for p := range Partition(r.Q) {
		if r.Holds(p, id) {
			for _, m := range r.ReplicaIndexes(p) {
				shares[m] = true
			}
		}
	}
	for i := range r.Members {
		if shares[i] && r.Members[i].ID != id {
			ids = append(ids, r.Members[i].ID)
		}
	}
	return ids
}
