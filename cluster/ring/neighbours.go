package ring

import "slices"

// fallbackRoom counts how many more fallbacks a partition may have. Each data centre has one for each
// of its replicas and a spare one, because local levels use no others. The data centres without a
// replica share spareFallbacks.
type fallbackRoom struct {
	dcs   [MaxReplicas]string
	left  [MaxReplicas + 1]int // by index in dcs; the next one is for all other data centres
	count int                  // of dcs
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
