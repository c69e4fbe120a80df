package quorum

import (
	"math/bits"

	"kvstore/cluster/op"
)

// MaxGroups bounds the data centres that each_quorum can count separately.
const MaxGroups = 8

// Tally counts the answers of a replica set. Replicas are named by their position in the preference
// list, and sets of them are bits.
type Tally struct {
	NumGroups int    // groups in use
	OK        uint64 // have acknowledged
	Bad       uint64 // will not acknowledge: unreachable, refused or failed
	Pair      Pair   // for writes: the position that two nodes have to acknowledge
	Groups    [MaxGroups]Group
}

// Pair is the position of a replica whose copy is moving to or from another node, its partner. The
// partner has a position of its own, behind the preference list. In the zero pair there is no
// partner.
type Pair struct {
	replica uint64 // the position in the preference list, as a set
	partner uint64 // the position of the partner, as a set
}

// Group is a set of replicas. At least need of them must acknowledge.
type Group struct {
	Members uint64
	Need    int
}

// NewReadTally returns the tally of a read at a level. possible is false if the level needs more
// replicas than there are. Reads do not use pairs.
func NewReadTally(l op.Level, p *Placement) (t Tally, possible bool) {
	possible = t.SetGroups(l, p)
	return t, possible
}

// SetGroups sets the groups of an empty tally, and reports whether they have enough replicas.
func (t *Tally) SetGroups(l op.Level, p *Placement) (possible bool) {
	switch l {
	case op.EachQuorum:
		t.NumGroups = p.NumDCs
		for i := range p.NumDCs {
			t.Groups[i] = Group{p.DCs[i], bits.OnesCount64(p.DCs[i])/2 + 1}
		}
	case op.LocalOne, op.LocalQuorum:
		t.NumGroups = 1
		t.Groups[0] = Group{p.Local, l.Count(p.N, bits.OnesCount64(p.Local))}
	default:
		t.NumGroups = 1
		t.Groups[0] = Group{p.All(), l.Count(p.N, 0)}
	}
	for i := range t.NumGroups {
		if g := &t.Groups[i]; g.Need > bits.OnesCount64(g.Members) {
			return false
		}
	}
	return true
}

// NewWriteTally returns the tally of a write at a level. The position of a pair counts once both of
// its nodes have acknowledged.
func NewWriteTally(l op.Level, p *Placement) (t Tally, possible bool) {
	possible = t.SetGroups(l, p)
	t.Pair = p.Pair
	return t, possible
}

// Met reports whether enough replicas have acknowledged.
func (t *Tally) Met() bool { return t.MetBy(t.OK) }

// MetBy reports whether the replicas in ok would be enough.
func (t *Tally) MetBy(ok uint64) bool {
	if ok&t.Pair.partner == 0 {
		ok &^= t.Pair.replica
	}
	for i := range t.NumGroups {
		if g := &t.Groups[i]; bits.OnesCount64(g.Members&ok) < g.Need {
			return false
		}
	}
	return true
}

// Hopeless reports whether too many replicas are bad for the tally ever to be met.
func (t *Tally) Hopeless() bool {
	bad := t.Bad
	if bad&t.Pair.partner != 0 {
		bad |= t.Pair.replica
	}
	for i := range t.NumGroups {
		if g := &t.Groups[i]; bits.OnesCount64(g.Members&^bad) < g.Need {
			return true
		}
	}
	return false
}

// Missing returns how many replicas have to be asked in addition to asked, and the candidates.
func (t *Tally) Missing(asked uint64) (more int, from uint64) {
	for i := range t.NumGroups {
		g := &t.Groups[i]
		if short := g.Need - bits.OnesCount64(g.Members&asked&^t.Bad); short > 0 {
			more += short
			from |= g.Members
		}
	}
	return more, from &^ asked &^ t.Bad
}
