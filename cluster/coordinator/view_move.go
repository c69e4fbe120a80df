package coordinator

import (
	"slices"

	"kvstore/cluster/ring"
)

// move is the transfer that is under way for a partition. In the zero move there is none. It has
// what Partner, Unfilled and TransferOf of the ring return.
type move struct {
	partner  ring.NodeID // gets all writes that the replica at pos gets; 0 for none
	pos      int8
	switched bool // the replica at pos has just begun to answer reads in place of its partner
	filling  bool // the replica at pos takes writes, and answers no reads
}

// moveFrom returns the move of a partition in a ring.
func moveFrom(r *ring.Ring, p ring.Partition) move {
	if pos, ok := r.Unfilled(p); ok {
		return move{pos: int8(pos), filling: true}
	}
	pos, partner, ok := r.Partner(p)
	if !ok {
		return move{}
	}
	t, _ := r.TransferOf(p)
	return move{partner: partner, pos: int8(pos), switched: t.Step == ring.Switched}
}

// EpochOf returns the epoch of a ring as requests and NewerRing carry it. Any epoch of a later
// generation is higher.
func EpochOf(r *ring.Ring) ring.Epoch { return ring.Epoch(r.Generation)<<48 | r.Epoch }

// addPartners adds the partners of moving replicas to the lists and placements.
func (v *view) addPartners() {
	if !v.moving() {
		return
	}
	for i := range v.placements {
		p := ring.Partition(i)
		m := moveFrom(v.ring, p)
		if m == (move{}) {
			continue
		}
		if v.moves == nil {
			v.moves = make([]move, len(v.placements))
		}
		v.moves[p] = m
		place := &v.placements[p]
		if m.filling {
			place.filling = 1 << uint(m.pos)
			continue
		}
		if at, found := v.ring.Index(m.partner); found {
			place.pair = pair{replica: 1 << uint(m.pos), partner: 1 << uint(place.n)}
			v.lists[p] = append(slices.Clip(v.lists[p]), uint16(at))
		}
	}
}

// moveOf returns the move of a partition.
func (v *view) moveOf(p ring.Partition) move {
	if v.moves == nil {
		return move{}
	}
	return v.moves[p]
}

// moving reports whether any partition is moving, or is about to.
func (v *view) moving() bool { return len(v.ring.Transfers) > 0 }
