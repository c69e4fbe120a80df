package quorum

import (
	"math/bits"
	"slices"

	"github.com/cespare/xxhash/v2"

	"kvstore/cluster/op"
	"kvstore/cluster/owner"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
)

// With ring.Ring.LocalPrimaries, a request at local_one or local_quorum takes the replicas of its data centre for
// the whole cluster. Those are its scope. It has its soft primary, its lead and its fallbacks there. The other
// replicas get its object, and nothing waits for them.

// IsApart reports whether requests at a level leave other data centres out.
func (p *Placement) IsApart(l op.Level) bool { return p.Apart != 0 && l.IsNearby() }

// Scope returns the positions that a request at a level may wait for. It has all positions behind the list too.
func (p *Placement) Scope(l op.Level) uint64 {
	if p.IsApart(l) {
		return ^p.Apart
	}
	return ^uint64(0)
}

// First returns the position of the first replica in the scope of a level.
func (p *Placement) First(l op.Level) int { return bits.TrailingZeros64(p.Scope(l)) }

// IsQuorum reports whether a level asks for a majority of the replicas in its scope.
func (p *Placement) IsQuorum(l op.Level) bool {
	return l.IsMajority(p.N) || l == op.LocalQuorum && p.Apart != 0
}

// DependsOnOrigin reports whether a level may mean other replicas for each node that sends a write.
func (p *Placement) DependsOnOrigin(l op.Level) bool { return l.IsLocal() && !p.IsApart(l) }

// SurveyAt is Survey for a request at a level. Outside its scope a node may be usable, but never prompt or unknown.
func (v *View) SurveyAt(p ring.Partition, l op.Level) (usable, prompt, unknown uint64) {
	usable, prompt, unknown = v.Survey(p)
	scope := v.Placements[p].Scope(l)
	if usable&scope == 0 && v.starting.Load() {
		unknown = v.Placements[p].Writers()
	}
	return usable, prompt & scope, unknown & scope
}

// LeadOf returns the name that package owner has for the lead under which writes at a level run.
func (v *View) LeadOf(p ring.Partition, l op.Level) ring.Partition {
	if v.Placements[p].IsApart(l) {
		return owner.Local(p)
	}
	return p
}

// setApart sets Placement.Apart, after the partners are known. The objects of such a partition do not all pass its
// first replica, so Sync validates no read.
func (v *View) setApart() {
	if !v.Ring.LocalPrimaries {
		return
	}
	for p := range v.Placements {
		place := &v.Placements[p]
		if place.NumDCs == 1 || place.Local == 0 {
			continue
		}
		if place.Apart, place.Ordered = place.Writers()&^place.Local, 0; place.Pair.replica&place.Local != 0 {
			place.Apart &^= place.Pair.partner
		}
	}
}

// localLayout returns owner.Layout.Locals for the placements of all data centres.
func (v *View) localLayout(all []owner.Placement) (locals []owner.Placement) {
	if !v.Ring.LocalPrimaries {
		return nil
	}
	isApart := func(id ring.NodeID) bool { return v.Ring.AreApart(v.Self, id) }
	locals = make([]owner.Placement, len(all))
	for p, is := range all {
		if locals[p].Since = is.Since; v.Placements[p].Apart == 0 {
			continue
		}
		if locals[p].Replicas = slices.DeleteFunc(slices.Clone(is.Replicas), isApart); !isApart(is.Partner) {
			locals[p].Partner = is.Partner
		}
	}
	return locals
}

// markBits is how many of the highest bits of a marked incarnation name its data centre. The rest suffices to keep
// the incarnations of a key apart.
const markBits = 16

func markOf(dc string) vclock.Incarnation {
	return vclock.Incarnation(xxhash.Sum64String(dc) << (64 - markBits))
}

func withMark(in vclock.Incarnation, dc string) vclock.Incarnation {
	return in<<markBits>>markBits | markOf(dc)
}

// Mark makes a random incarnation, which no ring will name, tell the data centre of this node; see IsDistant.
func (v *View) Mark(in vclock.Incarnation) vclock.Incarnation { return withMark(in, v.home) }

// IsDistant reports whether an incarnation is known to write in another data centre.
func (v *View) IsDistant(in vclock.Incarnation) (distant bool) {
	for i := range v.Ring.Members {
		m := &v.Ring.Members[i]
		if vclock.Incarnation(m.Incarnation) == in {
			return m.DC != v.home
		}
		distant = distant || withMark(in, m.DC) == in
	}
	return distant && v.Mark(in) != in
}
