package txn

import (
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/ring"
)

// run is one attempt of a detached transaction. attempt replaces all of it, so no field can leak into the next run.
// The type detached keeps the results that later runs need.
type run struct {
	lease     time.Duration // of its claims
	needed    time.Duration // if its claims may have been too short for it; else -1
	prolonger *prolonger    // or nil
	missed    []ring.Token  // of the steps at which it has ended in a conflict

	primaries map[ring.Partition]ring.NodeID
	remotes   []*remote   // the branches at other nodes
	last      ring.NodeID // the node that commits last, or 0

	stepped   bool          // it has had steps
	instant   time.Time     // by the physical clock; see beginTime
	computed  time.Duration // the time of its program between the steps
	tagsSteps bool          // it sends a stepTag with each step
	order     eventOrder

	flushWatch flushWatch
	listing
	guessing
	redoing
	runVotes
}

// newRun returns a run whose claims have a lease. The local branch has begun.
func (d *detached) newRun(lease time.Duration) run {
	node := d.c.node
	tagsSteps := node.Notifies() != 0
	return run{
		lease: lease, needed: -1, primaries: make(map[ring.Partition]ring.NodeID), tagsSteps: tagsSteps,
		runVotes: d.newVotes(), flushWatch: flushWatch{since: node.Options.Replica.Holds().Mark()},
		guessing: d.newGuessing(tagsSteps),
	}
}

// noteWait takes the time since a moment out of computed.
func (r *run) noteWait(since time.Time) { r.computed -= time.Since(since) }

// claimNext makes the next run wait for the keys of some steps.
func (r *run) claimNext(steps []op.Step) {
	for i := range steps {
		r.missed = append(r.missed, ring.TokenOf(steps[i].DB, steps[i].Key))
	}
}
