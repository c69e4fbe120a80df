package txn

import (
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
)

// Until its term is swept, a leader asks a majority about each key. One transaction after another, that would take a
// round trip each, under the claims of the whole group.

// opLook is a step that only makes its key ready.
var opLook = &op.Op{Name: "look", Prepares: true, Run: func(*op.Call) {}}

// probeTogether probes the keys that some transactions declare at this node, in one round trip.
func (d *detached) probeTogether(txns []*groupedTxn) error {
	var steps []*op.Step
	add := func(db uint8, key []byte) {
		if node, _ := d.primaryOf(d.local.v.Ring.PartitionOf(ring.TokenOf(db, key))); node == d.c.node.Options.Self {
			steps = append(steps, &op.Step{Op: opLook, DB: db, Key: key})
		}
	}
	for _, m := range txns {
		if !m.leaves {
			m.own.programs.Keys(m.own.job.Cmd.Args, add)
		}
	}
	return d.local.runClaimed(steps, nil)
}
