package coordinator

import (
	"math/bits"

	"kvstore/cluster/op"
)

// maxGroups bounds the data centres that each_quorum can count separately.
const maxGroups = 8

// tally counts the answers of a replica set. Replicas are named by their position in the preference
// list, and sets of them are bits.
type tally struct {
	NumGroups int    // groups in use
	OK        uint64 // have acknowledged
	Bad       uint64 // will not acknowledge: unreachable, refused or failed
	Pair      pair   // for writes: the position that two nodes have to acknowledge
	Groups    [maxGroups]group
}

// pair is the position of a replica whose copy is moving to or from another node, its partner. The
// partner has a position of its own, behind the preference list. In the zero pair there is no
// partner.
type pair struct {
	replica uint64 // the position in the preference list, as a set
	partner uint64 // the position of the partner, as a set
}

// group is a set of replicas. At least need of them must acknowledge.
type group struct {
	Members uint64
	Need    int
}

// placement is what a tally needs to know of a replica set.
type placement struct {
	N       int    // number of replicas
	Local   uint64 // replicas in the coordinator's data centre
	NumDCs  int
	Pair    pair   // the replica with a partner, which gets all writes, too
	Ordered uint64 // see orderedPositions
	Filling uint64 // replicas that are being filled: they take writes, and answer no reads
	// DCs has the replicas in each data centre. It is last, so that the rest fits a cache line.
	DCs [maxGroups]uint64
}

// All returns the set of all replicas.
func (p *placement) All() uint64 { return 1<<uint(p.N) - 1 }

// Writers returns the set of all nodes that get writes: the replicas and the partner.
func (p *placement) Writers() uint64 { return p.All() | p.Pair.partner }

// writerCount returns the number of writers.
func (p *placement) writerCount() int {
	if p.Pair.partner != 0 {
		return p.N + 1
	}
	return p.N
}

// SmallestDC returns the number of replicas in the data centre that has the fewest.
func (p *placement) SmallestDC() int {
	least := p.N
	for _, dc := range p.DCs[:p.NumDCs] {
		least = min(least, bits.OnesCount64(dc))
	}
	return least
}

// Overlap reports whether a read at level r sees every write at level w, because their replica sets
// always overlap. For a local r, it considers the acknowledgements that w guarantees in the
// coordinator's data centre.
func (p *placement) Overlap(r, w op.Level) bool {
	local := bits.OnesCount64(p.Local)
	if r != op.LocalOne && r != op.LocalQuorum {
		return r.Count(p.N, local)+w.Count(p.N, local) > p.N
	}
	written := w.Count(p.N, local)
	switch w {
	case op.LocalOne, op.LocalQuorum:
	case op.EachQuorum:
		written = local/2 + 1
	default:
		written -= p.N - local // the other data centres may have acknowledged first
	}
	return r.Count(p.N, local)+written > local
}

// newTally returns the tally of a read at a level. possible is false if the level needs more
// replicas than there are. Reads do not use pairs.
func newTally(l op.Level, p *placement) (t tally, possible bool) {
	possible = t.SetGroups(l, p)
	return t, possible
}

// SetGroups sets the groups of an empty tally, and reports whether they have enough replicas.
func (t *tally) SetGroups(l op.Level, p *placement) (possible bool) {
	switch l {
	case op.EachQuorum:
		t.NumGroups = p.NumDCs
		for i := range p.NumDCs {
			t.Groups[i] = group{p.DCs[i], bits.OnesCount64(p.DCs[i])/2 + 1}
		}
	case op.LocalOne, op.LocalQuorum:
		t.NumGroups = 1
		t.Groups[0] = group{p.Local, l.Count(p.N, bits.OnesCount64(p.Local))}
	default:
		t.NumGroups = 1
		t.Groups[0] = group{p.All(), l.Count(p.N, 0)}
	}
	for i := range t.NumGroups {
		if g := &t.Groups[i]; g.Need > bits.OnesCount64(g.Members) {
			return false
		}
	}
	return true
}

// Allows reports whether there are enough replicas for a level.
func (p *placement) Allows(l op.Level) bool {
	if l == op.LocalOne || l == op.LocalQuorum {
		return p.Local != 0
	}
	return l.Count(p.N, 0) <= p.N
}

// newWriteTally returns the tally of a write at a level. The position of a pair counts once both of
// its nodes have acknowledged.
func newWriteTally(l op.Level, p *placement) (t tally, possible bool) {
	possible = t.SetGroups(l, p)
	t.Pair = p.Pair
	return t, possible
}

// Met reports whether enough replicas have acknowledged.
func (t *tally) Met() bool { return t.MetBy(t.OK) }

// MetBy reports whether the replicas in ok would be enough.
func (t *tally) MetBy(ok uint64) bool {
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
func (t *tally) Hopeless() bool {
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
func (t *tally) Missing(asked uint64) (more int, from uint64) {
	for i := range t.NumGroups {
		g := &t.Groups[i]
		if short := g.Need - bits.OnesCount64(g.Members&asked&^t.Bad); short > 0 {
			more += short
			from |= g.Members
		}
	}
	return more, from &^ asked &^ t.Bad
}
