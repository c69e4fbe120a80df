package reads

import (
	"math/bits"
	"time"

	"kvstore/cluster/liveness"
	"kvstore/cluster/quorum"
)

// hedgeAfter is when the slowest replica that is likely to be asked is overdue.
func (o *readOp) hedgeAfter() time.Duration {
	_, from := o.tally.Missing(o.asked)
	if pos := o.pick(from); pos >= 0 {
		return o.v.NodeAt(o.partition, pos, &o.assigned).HedgeDelay()
	}
	return quorum.DefaultHedgeDelay
}

// noteOverdue adds the other nodes that have not answered to a list. The caller holds mu.
func (o *readOp) noteOverdue(overdue *quorum.NodeList) {
	for set := o.unanswered(); set != 0; set &= set - 1 {
		pos := bits.TrailingZeros64(set)
		if id := o.v.NodeAt(o.partition, pos, &o.assigned).ID; pos != o.local && !o.c.node.IsArriving(id) {
			overdue.Add(id)
		}
	}
}

// replaceLate asks further replicas in place of those that have not answered, whatever the budget for hedges is. No
// fallback serves for a spared position. The caller holds mu.
func (o *readOp) replaceLate(spared uint64) {
	late := o.unanswered()
	o.overdue = o.overdue || spared == 0
	// The local copy can be late too, when the disk is slow.
	for {
		more, from := o.tally.Missing(o.asked &^ late)
		if more == 0 {
			return
		}
		pos := o.pick(from &^ o.asked &^ o.asFallback())
		for set := late &^ spared; set != 0 && pos < 0; set &= set - 1 {
			if replica := bits.TrailingZeros64(set); o.assignFallback(replica, false) {
				pos = replica
				late &^= 1 << uint(replica)
				o.late |= 1 << uint(replica)
			}
		}
		if pos < 0 {
			return
		}
		o.send(pos)
	}
}

// hedge asks one replica more than needed. The caller holds mu.
func (o *readOp) hedge() {
	pos := o.pick(o.tally.Groups[0].Members &^ o.asked &^ o.tally.Bad &^ o.assigned.ByFallbacks())
	isAllowed := o.c.affordsHedge() || o.awaitsQuiet()
	if pos < 0 || o.arrives() || !isAllowed {
		return
	}
	o.c.node.Metrics.Hedges.Add(1)
	o.send(pos)
}

// awaitsQuiet reports whether the read waits for a node that is in doubt. The caller holds mu.
func (o *readOp) awaitsQuiet() bool {
	for set := o.unanswered(); set != 0; set &= set - 1 {
		if o.v.NodeAt(o.partition, bits.TrailingZeros64(set), &o.assigned).Judged() != liveness.Heard {
			return true
		}
	}
	return false
}

func (c *Coordinator) affordsHedge() bool {
	return !c.IsOverloaded() && mayHedge(c.node.Metrics.Reads.Load(), c.node.Metrics.Hedges.Load())
}

// IsOverloaded reports whether more reads would only make everything later: this node is the slow one, or
// too many requests wait already.
func (c *Coordinator) IsOverloaded() bool {
	return c.node.Strained() || c.node.Waiters.Count() > hedgeBelow
}

const (
	// hedgeShare is the share of reads that may be hedged: one in twenty.
	hedgeShare = 20
	// hedgeBelow is how many requests may wait for reads to be hedged: tens of milliseconds of work.
	hedgeBelow = 8192
	// hedgeFree lets a quiet node hedge at all.
	hedgeFree = 10
)

// mayHedge reports whether one more read may be hedged.
func mayHedge(reads, hedges uint64) bool { return hedges < hedgeFree+reads/hedgeShare }
