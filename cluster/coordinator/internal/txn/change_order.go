package txn

import (
	"maps"
	"slices"
	"time"

	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
)

// Each soft primary publishes the events of its own keys, so those of one key keep their order. But the
// events of RENAME or SMOVE belong to two keys, and their order is not that of the commits. So each write of a
// run belongs to a wave, and the branches hold their events when they commit. They then report one wave after
// the other, and each waits until the subscribers' nodes have its events.
//
// A transaction begins a new wave when it turns to another node. The transactions of a group share their waves.
//
// Only the order depends on this. After an error or a delay, a branch reports all its events at its end.

// eventOrder is the order of the writes of a run. It stays empty unless subscribers want their events.
type eventOrder struct {
	waves []map[ring.NodeID]int // has the nodes of each wave, with the number by which their branches know it
	ofKey map[ring.Token]int    // the wave of the last write of each key
	wave  int                   // of the present transaction's last writes, from 1
	nodes []ring.NodeID         // of these writes
}

// ordersEvents reports whether subscribers want the events of steps.
func (d *detached) ordersEvents() bool {
	return d.c.node.Notifies()&^(op.EventChange|op.EventExpired|op.EventEvicted) != 0
}

// noteOrder gives a call of Do its wave. Its steps run at the same time, so they need no order among the nodes.
func (d *detached) noteOrder(steps []op.Step) {
	if !d.ordersEvents() {
		return
	}
	o := &d.order
	var nodes []ring.NodeID
	var tokens []ring.Token
	for i := range steps {
		if token := ring.TokenOf(steps[i].DB, steps[i].Key); steps[i].Op.Write {
			node, _ := d.primaryOf(d.local.v.Ring.PartitionOf(token)) // the step gets the error
			nodes, tokens = append(nodes, node), append(tokens, token)
		}
	}
	if nodes = sortedSet(nodes); len(nodes) == 0 {
		return
	}
	if len(nodes) > 1 || !slices.Equal(nodes, o.nodes) {
		o.wave++
	}
	for _, token := range tokens {
		o.wave = max(o.wave, o.ofKey[token])
	}
	if o.ofKey == nil {
		o.ofKey = make(map[ring.Token]int)
	}
	for _, token := range tokens {
		o.ofKey[token] = o.wave
	}
	if o.nodes, d.local.wave = nodes, o.wave; len(o.waves) < o.wave {
		o.waves = append(o.waves, make(map[ring.NodeID]int))
	}
	for _, node := range nodes {
		if o.waves[o.wave-1][node] = o.wave; !d.tagsSteps && node != d.c.node.Options.Self {
			o.waves[o.wave-1][node] = d.remoteAt(node).rounds + 1
		}
	}
}

// restartOrder lets the next transaction of a group begin with the first wave.
func (d *detached) restartOrder() {
	if d.tagsSteps {
		d.order.wave, d.order.nodes = 0, nil
	}
}

// chooseReporting decides whether the branches of the run report in waves. It returns the method that commits them so.
func (d *detached) chooseReporting() (method uint8) {
	o, writers := &d.order, make(map[ring.NodeID]int)
	o.waves = slices.DeleteFunc(o.waves, func(wave map[ring.NodeID]int) bool {
		maps.DeleteFunc(wave, func(node ring.NodeID, _ int) bool { return !d.wroteAt(node) })
		maps.Copy(writers, wave)
		return len(wave) == 0
	})
	if len(o.waves) > 1 && len(writers) > 1 {
		d.local.reporting = whenTold
		return branchCommitHeld
	}
	return branchCommit
}

func (d *detached) wroteAt(node ring.NodeID) bool {
	if node == d.c.node.Options.Self {
		return d.local.wrote()
	}
	return d.remoteAt(node).wrote()
}

// reportInOrder lets the branches report their events, after all have committed.
func (d *detached) reportInOrder() {
	until := time.Now().Add(d.local.reportWithin())
	for _, wave := range d.order.waves {
		told := slices.DeleteFunc(slices.Clone(d.remotes), func(r *remote) bool { return wave[r.node] == 0 })
		for _, r := range told {
			r.send(branchReport, message.AppendNumber(nil, wave[r.node]))
		}
		d.c.node.Options.EndTurn()
		d.local.report(wave[d.c.node.Options.Self])
		if awaitAll(told) != nil || time.Now().After(until) {
			return
		}
	}
}

// reportWithin bounds what the order of events may add to the time of a transaction.
func (b *branch) reportWithin() time.Duration { return b.levels.Timeout / 2 }

// report reports the held events up to a wave, and waits until other nodes have them.
func (b *branch) report(wave int) {
	if !b.releaseChanges(wave) || b.c.node.Options.SyncChanges == nil {
		return
	}
	arrived := make(chan struct{})
	b.c.node.Options.SyncChanges(func() { close(arrived) })
	b.c.awaitClose(arrived, b.reportWithin())
}
