package quorum

import (
	"slices"

	"kvstore/cluster/owner"
	"kvstore/cluster/ring"
)

// Move is the transfer that is under way for a partition. In the zero move there is none. It has
// what Partner, Unfilled and TransferOf of the ring return.
type Move struct {
	partner  ring.NodeID // gets all writes that the replica at pos gets; 0 for none
	Pos      int8
	Switched bool // the replica at pos has just begun to answer reads in place of its partner
	Filling  bool // the replica at pos takes writes, and answers no reads
}

// moveFrom returns the move of a partition in a ring.
func moveFrom(r *ring.Ring, p ring.Partition) Move {
	if pos, ok := r.Unfilled(p); ok {
		return Move{Pos: int8(pos), Filling: true}
	}
	pos, partner, ok := r.Partner(p)
	if !ok {
		return Move{}
	}
	t, _ := r.TransferOf(p)
	return Move{partner: partner, Pos: int8(pos), Switched: t.Step == ring.Switched}
}

// EpochOf returns the epoch of a ring as requests and NewerRing carry it. Any epoch of a later
// generation is higher.
func EpochOf(r *ring.Ring) ring.Epoch { return ring.Epoch(r.Generation)<<48 | r.Epoch }

// addPartners adds the partners of moving replicas to the lists and placements.
func (v *View) addPartners() {
	if !v.moving() {
		return
	}
	for i := range v.Placements {
		p := ring.Partition(i)
		m := moveFrom(v.Ring, p)
		if m == (Move{}) {
			continue
		}
		if v.Moves == nil {
			v.Moves = make([]Move, len(v.Placements))
		}
		v.Moves[p] = m
		place := &v.Placements[p]
		if m.Filling {
			place.Filling = 1 << uint(m.Pos)
			continue
		}
		if at, found := v.Ring.Index(m.partner); found {
			place.Pair = Pair{replica: 1 << uint(m.Pos), partner: 1 << uint(place.N)}
			v.Lists[p] = append(slices.Clip(v.Lists[p]), uint16(at))
		}
	}
}

// MoveOf returns the move of a partition.
func (v *View) MoveOf(p ring.Partition) Move {
	if v.Moves == nil {
		return Move{}
	}
	return v.Moves[p]
}

// moving reports whether any partition is moving, or is about to.
func (v *View) moving() bool { return len(v.Ring.Transfers) > 0 }

// Layout returns what package owner has to know of a view.
func (v *View) Layout() *owner.Layout {
	l := &owner.Layout{Epoch: v.Epoch, Partitions: make([]owner.Placement, v.Ring.Q)}
	for _, m := range v.Ring.Members {
		if m.State != ring.Removed {
			l.Members = append(l.Members, m.ID)
		}
	}
	for p := range ring.Partition(v.Ring.Q) {
		m := v.MoveOf(p)
		l.Partitions[p] = owner.Placement{
			Replicas: v.Ring.Replicas(p), Partner: m.partner, Since: v.Since[p], Replacing: (m.Switched || m.Filling) && v.Local[p] == m.Pos,
		}
	}
	l.Locals = v.localLayout(l.Partitions)
	return l
}
