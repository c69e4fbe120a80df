package coordinator

import (
	"math/bits"
	"time"
)

// hedgeAfter is when the slowest replica that is likely to be asked is overdue.
func (o *readOp) hedgeAfter() time.Duration {
	_, from := o.tally.missing(o.asked)
	if pos := o.pick(from); pos >= 0 {
		return o.v.nodeAt(o.part, pos, &o.assigned).hedgeDelay()
	}
	return defaultHedgeDelay
}

// giveUp adds the replicas that have not answered to silent, to be reported as timed out, and asks others
// instead, whatever the budget for hedges is: no more requests go to a node that is reported. The caller
// holds mu.
func (o *readOp) giveUp(silent *nodeList) {
	late := o.asked &^ o.tally.ok &^ o.tally.bad
	o.overdue = true
	for set := late; set != 0; set &= set - 1 {
		pos := bits.TrailingZeros64(set)
		if id := o.v.nodeAt(o.part, pos, &o.assigned).id; pos != o.local && !o.c.arrives(id) {
			silent.add(id)
		}
	}
	// The local copy can be late too, when the disk is slow.
	for {
		more, from := o.tally.missing(o.asked &^ late)
		if more == 0 {
			return
		}
		pos := o.pick(from &^ o.asked &^ o.asFallback())
		for set := late; set != 0 && pos < 0; set &= set - 1 {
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
	pos := o.pick(o.tally.groups[0].members &^ o.asked &^ o.tally.bad &^ o.assigned.byFallbacks())
	if pos < 0 || o.arrives() || !o.c.affordsHedge() {
		return
	}
	o.c.Metrics.Hedges.Add(1)
	o.send(pos)
}

func (c *Coordinator) affordsHedge() bool {
	return !c.overloaded() && mayHedge(c.Metrics.Reads.Load(), c.Metrics.Hedges.Load())
}

// overloaded reports whether more reads would only make everything later: this node is the slow one, or
// too many requests wait already.
func (c *Coordinator) overloaded() bool { return c.strained.Load() || c.pending.count() > hedgeBelow }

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
