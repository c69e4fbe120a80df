package txn

import (
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/internal/codec"
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/storage/vary"
)

// A step at this node takes a round trip too, if its key needs a probe. So once a script has met such a key, it
// postpones the steps whose replies it ignores, like those at other nodes. They then share their probes.

// postpone keeps a step of this node for the next exchange, and reports whether it has. The run must be guessing.
func (d *detached) postpone(s *op.Step, token ring.Token) bool {
	isIgnored := s.Needs == op.OnlySuccess
	keepsOrder := !d.local.isShared && !d.ordersEvents()
	gains := d.hasProbed && len(d.postponed)+inflight.SizeOf(s.Key, s.Args) <= vary.Unchecked.Or(maxUnchecked)
	if !isIgnored || !keepsOrder || !gains {
		return false
	}
	d.postponed, d.missed = message.AppendStep(d.postponed, s), append(d.missed, token)
	if d.skipped, d.unchecked = true, d.unchecked+1; d.since.IsZero() {
		d.since = time.Now()
	}
	return true
}

// runHere runs the postponed steps, and then others.
func (d *detached) runHere(steps []*op.Step) error {
	if len(d.postponed) == 0 { // the reader would be allocated
		return d.local.runClaimed(steps, nil)
	}
	var earlier []*op.Step
	for r := codec.NewReader(d.postponed); r.More(); {
		if earlier = append(earlier, message.ReadStep(&r, d.c.node.Options.Ops)); r.Failed() {
			return wire.ErrMalformed
		}
	}
	d.postponed = nil
	if err := d.local.runClaimed(append(earlier, steps...), nil); err != nil {
		return err
	}
	for _, s := range earlier {
		if op.IsError(s.Out) {
			return d.refute(askEach)
		}
		d.unchecked--
	}
	return nil
}
