package quorum

import (
	"math/bits"

	"kvstore/cluster/op"
)

// Allows reports whether there are enough replicas for a level.
func (p *Placement) Allows(l op.Level) bool {
	if l == op.LocalOne || l == op.LocalQuorum {
		return p.Local != 0
	}
	return l.Count(p.N, 0) <= p.N
}

// Overlap reports whether a read at level r sees every write at level w, because their replica sets
// always overlap. For a local r, it considers the acknowledgements that w guarantees in the
// coordinator's data centre.
func (p *Placement) Overlap(r, w op.Level) bool {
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

// ReadLevel returns how many of n replicas a write reads to meet every write that has reached w of them.
// It is at least a majority, though half of an even number would do as long as the list stays as it is.
// The other write may have counted a list with one replica more or fewer, and only majorities meet then.
func ReadLevel(n, w int) op.Level { return op.Level(max(n/2+1, n-w+1)) }

// RaiseToStrict returns levels in strict mode whose W is a majority of n replicas or more.
func RaiseToStrict(l op.Levels, n int) op.Levels {
	if l.Mode != op.Strict {
		l.Mode, l.Raised = op.Strict, true
	}
	if !l.W.IsMajority(n) {
		l.W, l.Raised = op.Quorum, true
	}
	return l
}
