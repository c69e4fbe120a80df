package reads

import (
	"math/bits"

	"kvstore/cluster/liveness"
)

// A replica without a vote may have lost writes that it has acknowledged; see term.Role. A linearizable read
// never takes its answer. Any other read merges the answer, but counts it only when no better copy can be reached.

// readDoubts is what a read knows of replicas without a vote. All of it is guarded by mu.
type readDoubts struct {
	doubtful uint64 // positions of replicas without a vote
	deferred uint64 // positions whose replicas are up, and may answer a later read
}

// sureAnswers returns the positions that replicas with a vote have answered for. The caller holds mu.
func (o *readOp) sureAnswers() uint64 {
	return (o.tally.OK | o.spent) &^ o.doubtful &^ o.assigned.ByFallbacks()
}

// betterCopies returns the replicas that may be up, and could answer in place of doubtful ones. The caller holds mu.
func (o *readOp) betterCopies() (positions uint64) {
	if o.doubtful == 0 {
		return 0
	}
	for _, g := range o.tally.Groups[:o.tally.NumGroups] {
		if g.Members&o.doubtful != 0 && bits.OnesCount64(g.Members&o.sureAnswers()) < g.Need {
			positions |= g.Members
		}
	}
	open := ^(o.tally.OK | o.tally.Bad | o.assigned.ByFallbacks()) | o.late
	return positions & (open | (o.unknown|o.deferred)&^o.tally.OK)
}

// awaitsBetterCopy reports whether one of betterCopies may still answer. The caller holds mu.
func (o *readOp) awaitsBetterCopy() bool {
	for set := o.betterCopies(); set != 0; set &= set - 1 {
		pos := bits.TrailingZeros64(set)
		if o.unknown>>uint(pos)&1 != 0 || o.c.node.Contact(o.v.PeerAt(o.partition, pos)) != liveness.Lost {
			return true
		}
	}
	return false
}

// missing is Tally.Missing, together with the better copies that were not asked yet. The caller holds mu.
func (o *readOp) missing() (more int, from uint64) {
	if more, from = o.tally.Missing(o.asked); more == 0 {
		from = o.betterCopies() &^ o.asked &^ o.tally.Bad &^ o.late
		more = bits.OnesCount64(from)
	}
	return more, from
}
