package reads

import (
	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
)

// wrongRing notes that a node does not answer because one of the two rings is older, its or this
// node's. The caller holds mu.
func (o *readOp) wrongRing(pos int) {
	o.tally.Bad |= 1 << uint(pos)
	o.deferred |= 1 << uint(pos)
	o.outdated = true
}

// awaitRing begins the read again by the ring that has come since, or waits for the other node to get
// the one that this node has. The caller holds mu.
func (o *readOp) awaitRing() readState {
	if !o.register() {
		return o.end(op.ErrOverloaded)
	}
	// Replicas answer, and a handover is under way. The read waits for it as long as a write would.
	if o.req != nil && o.req.Levels.Timeout == 0 {
		o.c.node.AllowHandover(&o.deadline, o.c.node.WriteTimeout())
	}
	if o.c.node.View() != o.v {
		return o.restart()
	}
	o.c.node.Timers.Set(o.id, inflight.WakeRing, inflight.RingWait)
	return readAwaitingRing
}

// awaitReach waits until the reach of another node is known. The read ends with err if no more nodes may
// be up. The caller holds mu.
func (o *readOp) awaitReach(err error) readState {
	if o.mayTakeOutrun() {
		o.takesOutrun, o.isWhole = true, true
		return o.restart()
	}
	mayChange := o.unknown != 0 || o.assigned.Undecided || o.v.Undecided(o.partition, o.levels.Mode, o.levels.R)
	if o.left() <= 0 || !mayChange {
		return o.end(err)
	}
	if !o.register() {
		return o.end(op.ErrOverloaded)
	}
	o.c.node.Metrics.Held.Add(1)
	o.c.node.AwaitReach(o.id, o.count)
	return readAwaitingReach
}

// restart begins the read again, by the ring there is now. What comes for the messages sent before
// counts no more. The caller holds mu.
func (o *readOp) restart() readState {
	if o.state != readAwaitingReach {
		o.c.node.Metrics.Rerouted.Add(1)
	}
	o.release()
	v := o.c.node.View()
	if o.c.isLogged(v, o.key.DB) && !o.c.isLogged(o.v, o.key.DB) { // a majority of the stores may lack a committed entry
		return o.end(op.ErrChanging)
	}
	o.partition = v.Ring.PartitionOf(o.key.Token)
	t, possible := quorum.Tally{}, true
	if o.next != nil {
		o.levels.R, t = o.next.Need(v)
	} else {
		t, possible = quorum.NewReadTally(o.levels.R, &v.Placements[o.partition])
	}
	switch o.began = o.clock(); {
	case o.left() <= 0:
		return o.end(op.ErrTimeout)
	case !possible:
		return o.end(op.ErrLevel)
	}
	return o.choose(v, t, o.levels)
}
