package reads

import (
	"math/bits"

	"kvstore/cluster/coordinator/internal/judge"
	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
)

// assign decides which nodes may be asked: each replica, or in sloppy mode a fallback while the replica is
// down. This node may be one of the fallbacks. The caller holds mu.
func (o *readOp) assign(place *quorum.Placement) {
	v, l := o.v, o.levels
	o.local, o.assigned = int(v.Local[o.partition]), quorum.Assignment{}
	usable, _, unknown := v.SurveyAt(o.partition, l.R)
	o.unknown = unknown
	lacking := place.Filling // a fallback lacks what these copies lack, too
	if o.local >= 0 {
		doubts, here := judge.BeforeLoad(o.c.node, v, o.key.Token), uint64(1)<<uint(o.local)
		if o.takesOutrun && o.c.node.IsOutrun(o.partition, o.key.Name) {
			doubts &^= judge.Unfilled
		}
		if judge.Judge(doubts, o.promise()) == judge.Abstains {
			// A copy that is about to count is worth a wait only if it would complete a quorum.
			helps := l.Mode == op.Sloppy || o.tally.MetBy(usable|unknown|here)
			o.outdated, lacking = !doubts.Has(judge.Unfilled) && lacking == 0 && helps, lacking|here
		} else if doubts.Has(judge.NoVote) {
			o.doubtful = here
		}
	}
	if usable &^= lacking; o.others || lacking>>uint(o.local)&1 != 0 {
		usable &^= 1 << uint(o.local)
		o.local = -1
	}
	if o.tally.Bad = place.All() &^ usable; o.tally.Bad == 0 || l.Mode != op.Sloppy {
		return
	}
	o.tally.Bad &^= v.AssignFallbacks(o.partition, o.tally.Bad&^lacking, unknown, &o.assigned, l.R)
}

// assignFallback assigns a fallback to the position of a replica that will not answer, or has not yet;
// false when there is none. self says whether this node may be the fallback, which is so only where the
// caller can read the local copy then. The caller holds mu.
func (o *readOp) assignFallback(pos int, self bool) bool {
	if o.levels.Mode != op.Sloppy {
		return false
	}
	if i := o.v.FallbackAt(o.partition, o.v.Self); !self && i >= 0 {
		o.assigned.Tried |= 1 << uint(i)
	}
	if _, _, unknown := o.v.SurveyAt(o.partition, o.levels.R); unknown != 0 || o.unknown>>uint(pos)&1 != 0 {
		o.unknown |= unknown
		return false
	}
	if pos == o.local || !o.v.AssignFallback(o.partition, pos, &o.assigned, o.levels.R) {
		return false
	}
	bit := uint64(1) << uint(pos)
	o.tally.Bad &^= bit
	o.asked &^= bit
	return true
}

// replaceBad assigns a fallback to one of the replicas that will not answer; false when there is none. The
// caller holds mu.
func (o *readOp) replaceBad() bool {
	for set := o.tally.Bad &^ o.tally.OK &^ o.spent &^ o.short & o.v.Placements[o.partition].All(); set != 0; set &= set - 1 {
		if o.assignFallback(bits.TrailingZeros64(set), true) {
			return true
		}
	}
	return false
}

// asFallback returns the positions for which this node is the fallback.
func (o *readOp) asFallback() (positions uint64) {
	for set := o.assigned.ByFallbacks(); set != 0; set &= set - 1 {
		if pos := bits.TrailingZeros64(set); o.v.NodeAt(o.partition, pos, &o.assigned).ID == o.v.Self {
			positions |= 1 << uint(pos)
		}
	}
	return positions
}

// pick returns the best position of a set, -1 when there is none. Replicas come before fallbacks, which
// know only what was written while replicas were down: as long as one replica is left, it is asked.
func (o *readOp) pick(from uint64) int {
	usable, prompt := o.v.ReachableAs(o.partition, &o.assigned)
	usable, prompt = usable&from, prompt&from&^o.legacy.avoid
	if fallbacks := o.assigned.ByFallbacks(); usable&^fallbacks != 0 {
		usable, prompt = usable&^fallbacks, prompt&^fallbacks
	}
	if prompt == 0 {
		usable = o.v.WithoutOutliers(o.partition, usable)
	}
	if o.rotation != 0 {
		return o.rotation.pick(usable, prompt, o.v.Placements[o.partition].Local)
	}
	return quorum.First(usable, prompt)
}
