package quorum

import (
	"math/bits"
	"slices"

	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/storage/invariant"
)

// Assignment says which node serves each position of a preference list in one request: the replica
// itself, or a fallback while the replica is down. In the zero assignment every replica serves
// itself. A tally counts positions, so a replica and its fallback count as one.
type Assignment struct {
	// Fallback has, for each position, 1 + the index of its fallback among the partition's
	// fallbacks; 0 means the replica itself.
	Fallback    [MaxPositions + 1]uint8
	Tried       uint64 // indexes of the fallbacks that serve a position, or were found unusable
	hasFallback bool   // a fallback serves some position
	Undecided   bool   // the best fallback is Unknown
}

// ByFallbacks returns the positions that fallbacks serve.
func (a *Assignment) ByFallbacks() (positions uint64) {
	if a.hasFallback {
		for i, f := range a.Fallback {
			if f != 0 {
				positions |= 1 << uint(i)
			}
		}
	}
	return positions
}

// MaxNodes bounds the replicas and fallbacks of a partition together, because sets of them are
// bits.
const MaxNodes = 64

// fallbacksOf returns the fallbacks of a partition as indexes of members, in the order in which
// they are asked. The list is made when the first replica is down.
func (v *View) fallbacksOf(p ring.Partition) []uint16 {
	if list := v.fallbacks[p].Load(); list != nil {
		return *list
	}
	var list []uint16
	for _, id := range v.Ring.Fallbacks(p, nil) {
		if v.ReplicaPosition(p, id) >= 0 {
			continue // the partner gets all writes already
		}
		if i, found := v.Ring.Index(id); found && len(list) < MaxNodes-v.Placements[p].writerCount() {
			list = append(list, uint16(i))
		}
	}
	v.fallbacks[p].Store(&list)
	return list
}

// FallbackAt returns the index of a node among the fallbacks of a partition, -1 if it is none.
func (v *View) FallbackAt(p ring.Partition, id ring.NodeID) int {
	for i, m := range v.fallbacksOf(p) {
		if v.Ring.Members[m].ID == id {
			return i
		}
	}
	return -1
}

// ReachOf returns the reach of a member. This node is always Up.
func (v *View) ReachOf(member uint16) Reach {
	if v.Ring.Members[member].ID == v.Self {
		return Up
	}
	return v.Peers[member].Reach()
}

// AssignFallback assigns the next fallback to a position. It prefers fallbacks that answer
// promptly, and among them those in the data centre of the replica. At a local level it considers
// no other data centre, and outside the scope of the level none. It returns false if no fallback is left. It also returns false if the best
// one is Unknown, because another one would lack what that one has stored for the replica. The next
// call goes on with the fallback after it. A partition that LacksRestored has no fallbacks.
func (v *View) AssignFallback(p ring.Partition, pos int, a *Assignment, l op.Level) bool {
	if v.LacksRestored(p) || v.Placements[p].Scope(l)>>uint(pos)&1 == 0 {
		return false
	}
	home := v.Ring.Members[v.Lists[p][pos]].DC
	best, rank := -1, 0
	for i, m := range v.fallbacksOf(p) {
		reach, near := v.ReachOf(m), v.Ring.Members[m].DC == home
		tooFar := l.IsLocal() && !near
		if a.Tried>>uint(i)&1 != 0 || reach == Down || tooFar {
			continue
		}
		if reach == Unknown {
			reach = Up // it may be up
		}
		r := 2 * int(reach)
		if near {
			r++
		}
		if r > rank {
			best, rank = i, r
		}
	}
	if best < 0 {
		return false
	}
	a.Tried |= 1 << uint(best)
	if v.ReachOf(v.fallbacksOf(p)[best]) == Unknown {
		a.Undecided = true
		return false
	}
	if invariant.Enabled && slices.Contains(a.Fallback[:], uint8(best+1)) {
		panic("quorum: a fallback serves two positions")
	}
	a.Fallback[pos] = uint8(best + 1)
	a.hasFallback = true
	return true
}

// AssignFallbacks assigns fallbacks to the positions in away, as far as there are any, and returns
// the positions that it has filled. It assigns none while a replica is Unknown: that replica may
// hold writes that a fallback lacks, and may make the others enough.
func (v *View) AssignFallbacks(p ring.Partition, away, unknown uint64, a *Assignment, l op.Level) (filled uint64) {
	if unknown&v.Placements[p].Scope(l) != 0 {
		return 0
	}
	for set := away; set != 0; set &= set - 1 {
		pos := bits.TrailingZeros64(set)
		if v.AssignFallback(p, pos, a, l) {
			filled |= 1 << uint(pos)
		}
	}
	return filled
}

// ReachableAs is Reachable with the fallbacks of an assignment in place of their replicas.
func (v *View) ReachableAs(p ring.Partition, a *Assignment) (usable, prompt uint64) {
	usable, prompt = v.Reachable(p)
	for set := a.ByFallbacks(); set != 0; set &= set - 1 {
		pos := bits.TrailingZeros64(set)
		bit := uint64(1) << uint(pos)
		usable, prompt = usable&^bit, prompt&^bit
		switch v.ReachOf(v.fallbacksOf(p)[a.Fallback[pos]-1]) {
		case Up:
			usable, prompt = usable|bit, prompt|bit
		case Slow, Suspect:
			usable |= bit
		}
	}
	return usable, prompt
}

// NodeAt returns the node that serves a position.
func (v *View) NodeAt(p ring.Partition, pos int, a *Assignment) *Peer {
	if f := a.Fallback[pos]; f != 0 {
		return v.Peers[v.fallbacksOf(p)[f-1]]
	}
	return v.PeerAt(p, pos)
}

// PositionOf returns the position that a node serves, or has as a replica; -1 if none.
func (v *View) PositionOf(p ring.Partition, id ring.NodeID, a *Assignment) int {
	if pos := v.ReplicaPosition(p, id); pos >= 0 || !a.hasFallback {
		return pos
	}
	for pos, f := range a.Fallback[:len(v.Lists[p])] {
		if f != 0 && v.Ring.Members[v.fallbacksOf(p)[f-1]].ID == id {
			return pos
		}
	}
	return -1
}

// MemberAt returns the member with a number in the list of a partition's replicas followed by its
// fallbacks.
func (v *View) MemberAt(p ring.Partition, number int) uint16 {
	if n := v.Placements[p].N; number >= n {
		return v.fallbacksOf(p)[number-n]
	}
	return v.Ring.ReplicaIndexes(p)[number]
}

// IsFallbackFor reports whether a message takes this node for a fallback, and this node's ring agrees.
func (v *View) IsFallbackFor(p ring.Partition, m *wire.Message) bool {
	return m.Flags&wire.Fallback != 0 && v.FallbackAt(p, v.Self) >= 0
}

// Undecided reports whether a replica or the next fallback of a partition is Unknown, so that more
// nodes may be able to serve the partition than can be used now.
func (v *View) Undecided(p ring.Partition, mode op.Mode, l op.Level) bool {
	var c Assignment
	usable, _, unknown := v.SurveyAt(p, l)
	if unknown == 0 && mode == op.Sloppy {
		v.AssignFallbacks(p, v.Placements[p].Writers()&^usable, 0, &c, l)
	}
	return unknown != 0 || c.Undecided
}

// Serves reports whether enough replicas and fallbacks of a partition can be reached for a write at some levels.
func (v *View) Serves(p ring.Partition, l op.Levels) bool {
	t, possible := NewWriteTally(l.W, &v.Placements[p])
	usable, _, unknown := v.SurveyAt(p, l.W)
	if t.Bad = v.Placements[p].Writers() &^ usable; t.Bad != 0 && l.Mode == op.Sloppy {
		t.Bad &^= v.AssignFallbacks(p, t.Bad, unknown, new(Assignment), l.W)
	}
	return possible && !t.Hopeless()
}
