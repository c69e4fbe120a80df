package txn

import (
	"slices"
	"time"

	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
)

// Each soft primary publishes the events of its own keys, so those of one key keep their order. But the
// events of RENAME or SMOVE belong to two keys, and their order is not that of the commits. So the
// branches of such a run hold their events when they commit. They then report them one after the other,
// in the order of the steps, and each waits until the subscribers' nodes have them.
//
// Only the order depends on this. After an error or a delay, a branch reports all its events at its end.

// stretch is consecutive steps at one node. It ends with a round of that node's branch.
type stretch struct {
	node  ring.NodeID
	round int
}

// eventOrder is the order of the writes of a run.
type eventOrder struct {
	stretches []stretch
	batches   int // calls of Do that may have had an effect
}

// ordersEvents reports whether subscribers want the events of steps.
func (d *detached) ordersEvents() bool {
	return d.c.node.Notifies()&^(op.EventChange|op.EventExpired|op.EventEvicted) != 0
}

// noteOrder adds a call of Do that has succeeded. Its steps ran at the same time, so they need no order
// among the nodes. The order therefore costs no more messages than the steps did.
func (d *detached) noteOrder(steps []op.Step) {
	if d.guesser != nil || !d.ordersEvents() {
		return
	}
	o := &d.order
	var nodes []ring.NodeID
	for i := range steps {
		node, _ := d.primaryOf(d.local.v.Ring.PartitionOf(ring.TokenOf(steps[i].DB, steps[i].Key)))
		wrote, round := d.local.wrote(), d.local.rounds
		if node != d.c.node.Options.Self {
			wrote, round = d.remoteAt(node).wrote(), d.remoteAt(node).rounds
		}
		if !wrote || !steps[i].Op.Write || slices.Contains(nodes, node) {
			continue
		}
		if n := len(o.stretches); n > 0 && o.stretches[n-1].node == node {
			o.stretches = o.stretches[:n-1]
		}
		nodes, o.stretches = append(nodes, node), append(o.stretches, stretch{node, round})
	}
	o.batches += min(len(nodes), 1)
}

// chooseReporting decides whether the branches of the run report one after the other. It returns the method
// that commits them so.
func (d *detached) chooseReporting() (method uint8) {
	if d.order.batches > 1 && len(d.order.stretches) > 1 {
		d.local.reporting = whenTold
		return branchCommitHeld
	}
	return branchCommit
}

// reportInOrder lets the branches report their events, after all have committed.
func (d *detached) reportInOrder() {
	until := time.Now().Add(d.local.reportWithin())
	for _, s := range d.order.stretches {
		switch {
		case time.Now().After(until):
			return
		case s.node == d.c.node.Options.Self:
			d.local.report(s.round)
			continue
		}
		r := d.remoteAt(s.node)
		r.send(branchReport, message.AppendNumber(nil, s.round))
		d.c.node.Options.EndTurn()
		if _, err := r.await(); err != nil {
			return
		}
	}
}

// reportWithin bounds what the order of events may add to the time of a transaction.
func (b *branch) reportWithin() time.Duration { return b.levels.Timeout / 2 }

// report reports the held events up to a round, and waits until other nodes have them.
func (b *branch) report(round int) {
	if !b.releaseChanges(round) || b.c.node.Options.SyncChanges == nil {
		return
	}
	arrived := make(chan struct{})
	b.c.node.Options.SyncChanges(func() { close(arrived) })
	b.c.node.Options.EndTurn()
	timer := time.NewTimer(b.reportWithin())
	defer timer.Stop()
	select {
	case <-arrived:
	case <-timer.C:
	case <-b.c.node.Tasks.Context().Done():
	}
}
