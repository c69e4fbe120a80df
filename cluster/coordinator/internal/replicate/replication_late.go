package replicate

import (
	"math/bits"
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/liveness"
	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
)

// Wake implements inflight.Waiter.
func (r *Replication) Wake(id uint64, why inflight.Reason) {
	c, overdue := r.c, quorum.NodeList{}
	r.step(id, func() error {
		if why == inflight.WakeRing {
			return r.ringChanged()
		}
		return r.late(&overdue)
	})
	for _, node := range overdue.All() {
		c.node.NoteOverdue(node)
	}
}

// late runs once in liveness.PingEvery while acknowledgements are missing, and adds their nodes to overdue. The write
// waits for nodes that are not lost. A fallback would add work, and its hints would make such a node give up its keys.
// The caller holds mu.
func (r *Replication) late(overdue *quorum.NodeList) error {
	n, now := r.c.node, time.Now()
	late := r.unanswered() &^ r.refusing
	for set := late; set != 0; set &= set - 1 {
		overdue.Add(r.to.View.NodeAt(r.to.Partition, bits.TrailingZeros64(set), &r.assigned).ID)
	}
	awaitable, trusted := n.Awaitable(r.to.View, r.to.Partition, late, &r.assigned)
	if r.isLate, r.refusing = true, 0; r.isWorthWaitingFor(awaitable) {
		r.waits.AwaitHeard(now)
	}
	why, wait := inflight.WakeSilent, liveness.PingEvery
	if left := r.waits.Left(now); left <= liveness.LastChance {
		why, wait, trusted = inflight.WakeDeadline, left, 0
	}
	if wait <= 0 || !n.Timers.Set(r.id, why, wait) {
		return r.expire()
	}
	r.takesFallbacks = r.takesFallbacks || !r.tally.MetBy((r.tally.OK|trusted)&^r.assigned.ByFallbacks())
	if r.tally.Met() || r.outdated {
		return r.decide()
	}
	if r.tally.MetBy(r.tally.OK | trusted) {
		late = 0
	}
	r.askFallbacks(late &^ trusted)
	return r.decide()
}

// isWorthWaitingFor reports whether the acknowledgements of some positions would end the write. The caller holds mu.
func (r *Replication) isWorthWaitingFor(positions uint64) bool {
	if r.met() { // only the origin's own acknowledgement is missing, and an answer can replace that
		return false
	}
	return (positions != 0 || r.isUnflushed()) && r.tally.MetBy(r.tally.OK|positions)
}

// expire ends the write because its time is over. The caller holds mu.
func (r *Replication) expire() error {
	if r.tally.MetBy(r.counted()) {
		r.to.OriginPos = -1
		return nil
	}
	for set := r.unanswered(); set != 0; set &= set - 1 {
		if pos := bits.TrailingZeros64(set); r.assigned.Fallback[pos] == 0 {
			r.addHint(pos)
		}
	}
	return op.ErrTimeout
}
