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
	n      int    // groups in use
	ok     uint64 // have acknowledged
	bad    uint64 // will not acknowledge: unreachable, refused or failed
	pair   pair   // for writes: the position that two nodes have to acknowledge
	groups [maxGroups]group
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
	members uint64
	need    int
}

// placement is what a tally needs to know of a replica set.
type placement struct {
	n       int    // number of replicas
	local   uint64 // replicas in the coordinator's data centre
	ndcs    int
	pair    pair   // the replica with a partner, which gets all writes, too
	ordered uint64 // see orderedPositions
	filling uint64 // replicas that are being filled: they take writes, and answer no reads
	// dcs has the replicas in each data centre. It is last, so that the rest fits a cache line.
	dcs [maxGroups]uint64
}

// all returns the set of all replicas.
func (p *placement) all() uint64 { return 1<<uint(p.n) - 1 }

// writers returns the set of all nodes that get writes: the replicas and the partner.
func (p *placement) writers() uint64 { return p.all() | p.pair.partner }

// writerCount returns the number of writers.
func (p *placement) writerCount() int {
	if p.pair.partner != 0 {
		return p.n + 1
	}
	return p.n
}

// smallestDC returns the number of replicas in the data centre that has the fewest.
func (p *placement) smallestDC() int {
	least := p.n
	for _, dc := range p.dcs[:p.ndcs] {
		least = min(least, bits.OnesCount64(dc))
	}
	return least
}

// overlap reports whether a read at level r sees every write at level w, because their replica sets
// always overlap. For a local r, it considers the acknowledgements that w guarantees in the
// coordinator's data centre.
func (p *placement) overlap(r, w op.Level) bool {
	local := bits.OnesCount64(p.local)
	if r != op.LocalOne && r != op.LocalQuorum {
		return r.Count(p.n, local)+w.Count(p.n, local) > p.n
	}
	written := w.Count(p.n, local)
	switch w {
	case op.LocalOne, op.LocalQuorum:
	case op.EachQuorum:
		written = local/2 + 1
	default:
		written -= p.n - local // the other data centres may have acknowledged first
	}
	return r.Count(p.n, local)+written > local
}

// newTally returns the tally of a read at a level. possible is false if the level needs more
// replicas than there are. Reads do not use pairs.
func newTally(l op.Level, p *placement) (t tally, possible bool) {
	possible = t.setGroups(l, p)
	return t, possible
}

// setGroups sets the groups of an empty tally, and reports whether they have enough replicas.
func (t *tally) setGroups(l op.Level, p *placement) (possible bool) {
	switch l {
	case op.EachQuorum:
		t.n = p.ndcs
		for i := range p.ndcs {
			t.groups[i] = group{p.dcs[i], bits.OnesCount64(p.dcs[i])/2 + 1}
		}
	case op.LocalOne, op.LocalQuorum:
		t.n = 1
		t.groups[0] = group{p.local, l.Count(p.n, bits.OnesCount64(p.local))}
	default:
		t.n = 1
		t.groups[0] = group{p.all(), l.Count(p.n, 0)}
	}
	for i := range t.n {
		if g := &t.groups[i]; g.need > bits.OnesCount64(g.members) {
			return false
		}
	}
	return true
}

// allows reports whether there are enough replicas for a level.
func (p *placement) allows(l op.Level) bool {
	if l == op.LocalOne || l == op.LocalQuorum {
		return p.local != 0
	}
	return l.Count(p.n, 0) <= p.n
}

// newWriteTally returns the tally of a write at a level. The position of a pair counts once both of
// its nodes have acknowledged.
func newWriteTally(l op.Level, p *placement) (t tally, possible bool) {
	possible = t.setGroups(l, p)
	t.pair = p.pair
	return t, possible
}

// met reports whether enough replicas have acknowledged.
func (t *tally) met() bool { return t.metBy(t.ok) }

// metBy reports whether the replicas in ok would be enough.
func (t *tally) metBy(ok uint64) bool {
	if ok&t.pair.partner == 0 {
		ok &^= t.pair.replica
	}
	for i := range t.n {
		if g := &t.groups[i]; bits.OnesCount64(g.members&ok) < g.need {
			return false
		}
	}
	return true
}

// hopeless reports whether too many replicas are bad for the tally ever to be met.
func (t *tally) hopeless() bool {
	bad := t.bad
	if bad&t.pair.partner != 0 {
		bad |= t.pair.replica
	}
	for i := range t.n {
		if g := &t.groups[i]; bits.OnesCount64(g.members&^bad) < g.need {
			return true
		}
	}
	return false
}

// missing returns how many replicas have to be asked in addition to asked, and the candidates.
func (t *tally) missing(asked uint64) (more int, from uint64) {
	for i := range t.n {
		g := &t.groups[i]
		if short := g.need - bits.OnesCount64(g.members&asked&^t.bad); short > 0 {
			more += short
			from |= g.members
		}
	}
	return more, from &^ asked &^ t.bad
}
