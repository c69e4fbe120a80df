package coordinator

import (
	"slices"

	"kvstore/cluster/ring"
)

// move is the transfer that is under way for a partition. In the zero move there is none. It has
// what Partner, Unfilled and TransferOf of the ring return.
type move struct {
	partner  ring.NodeID // gets all writes that the replica at pos gets; 0 for none
	Pos      int8
	Switched bool // the replica at pos has just begun to answer reads in place of its partner
	Filling  bool // the replica at pos takes writes, and answers no reads
}

// moveFrom returns the move of a partition in a ring.
func moveFrom(r *ring.Ring, p ring.Partition) move {
	if pos, ok := r.Unfilled(p); ok {
		return move{Pos: int8(pos), Filling: true}
	}
	pos, partner, ok := r.Partner(p)
	if !ok {
		return move{}
	}
	t, _ := r.TransferOf(p)
	return move{partner: partner, Pos: int8(pos), Switched: t.Step == ring.Switched}
}

// EpochOf returns the epoch of a ring as requests and NewerRing carry it. Any epoch of a later
// generation is higher.
func EpochOf(r *ring.Ring) ring.Epoch { return ring.Epoch(r.Generation)<<48 | r.Epoch }

// addPartners adds the partners of moving replicas to the lists and placements.
func (v *view) addPartners() {
	if !v.moving() {
		return
	}
	for i := range v.Placements {
		p := ring.Partition(i)
		m := moveFrom(v.Ring, p)
		if m == (move{}) {
			continue
		}
		if v.Moves == nil {
			v.Moves = make([]move, len(v.Placements))
		}
		v.Moves[p] = m
		place := &v.Placements[p]
		if m.Filling {
			place.Filling = 1 << uint(m.Pos)
			continue
		}
		if at, found := v.Ring.Index(m.partner); found {
			place.Pair = pair{replica: 1 << uint(m.Pos), partner: 1 << uint(place.N)}
			v.Lists[p] = append(slices.Clip(v.Lists[p]), uint16(at))
		}
	}
}

// MoveOf returns the move of a partition.
func (v *view) MoveOf(p ring.Partition) move {
	if v.Moves == nil {
		return move{}
	}
	return v.Moves[p]
}

// moving reports whether any partition is moving, or is about to.
func (v *view) moving() bool { return len(v.Ring.Transfers) > 0 }
