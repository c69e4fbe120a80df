package coordinator

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/rpc/wire"
)

// The partner gets all writes, and its replica counts once both have acknowledged. In strict mode,
// a partner that is down costs an acknowledgement. In sloppy mode, a fallback or a hint replaces
// it.
func TestWritesGoToPartner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, mode := range []op.Mode{op.Strict, op.Sloppy} {
			for step := 1; step <= 2; step++ {
				j := newTransferTest(t, 1, func(o *Options) { o.Defaults.Mode = mode })
				j.adoptRing(j.rings[step], j.all()...)
				moves, partner := j.from, j.to
				if step == 2 {
					moves, partner = j.to, j.from
				}
				primary, third := j.staying[0], j.staying[1]
				j.finish(primary.submit("set", j.key, "before"))
				time.Sleep(time.Second) // a new term is swept, so that no write reads a quorum first
				a := primary.submitAt(op.Levels{W: op.Two, Mode: mode}, "set", j.key, "v")
				j.deliverBetween(primary, moves)
				if j.deliverBetween(moves, primary); a.finished() {
					t.Fatalf("step %d: acknowledged with one node of the pair", step)
				}
				j.deliverBetween(primary, partner)
				if j.deliverBetween(partner, primary); !a.finished() || a.Err != nil {
					t.Fatalf("step %d: both nodes of the pair have the write: %v", step, a.Err)
				}
				j.deliverAll()
				for _, n := range j.all() {
					n.node.SetReach(partner.id, quorum.Down)
				}
				a = primary.submitAt(op.Levels{W: op.All, Mode: mode}, "set", j.key, "w")
				j.deliverAll()
				switch {
				case mode == op.Strict && !errors.Is(a.Err, op.ErrNoQuorum):
					t.Errorf("strict, W=all, partner down: %v", a.Err)
				case mode == op.Sloppy && (a.Err != nil || len(j.outside.hintTargets(j.key)) != 1):
					t.Errorf("sloppy: %v, hints for %v", a.Err, j.outside.hintTargets(j.key))
				}
				a = primary.submitAt(op.Levels{W: op.Two, Mode: mode}, "set", j.key, "x")
				j.deliverAll()
				if a.Err != nil || !third.hasRecord(j.key) {
					t.Errorf("two of three: %v", a.Err)
				}
				if owed := primary.hintTargets(j.key); mode == op.Strict && (len(owed) != 1 || owed[0] != partner.id) {
					t.Errorf("hints for %v", owed)
				}
			}
		}
	})
}

// Reads do not ask a partner. A node that has just taken over the reads of its partner answers once
// it has caught up.
func TestReadsDuringTransfer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newTransferTest(t, 0)
		j.adoptRing(j.rings[1], j.all()...)
		a := j.from.submit("set", j.key, "v")
		j.finish(a)
		r := j.outside.submitAt(op.Levels{R: op.All}, "get", j.key)
		if _, ok := j.take(j.outside, j.to, 0); ok {
			t.Error("a read asks the partner")
		}
		if j.finish(r); string(r.Out) != "v" {
			t.Error(string(r.Out), r.Err)
		}
		j.adoptRing(j.rings[2], j.all()...)
		r = j.outside.submitAt(op.Levels{R: op.All}, "get", j.key)
		j.deliver(j.outside, j.to, wire.Read)
		if j.deliverAll(); r.finished() {
			t.Fatal("the new node answers before it has caught up")
		}
		local := j.to.submitAt(op.Levels{R: op.One}, "get", j.key)
		if local.finished() {
			t.Error("the local copy answers before it has caught up")
		}
		j.copyRecords()
		j.finish(local)
		if j.finish(r); r.Err != nil || string(r.Out) != "v" || string(local.Out) != "v" {
			t.Errorf("%q, %v; %q, %v", r.Out, r.Err, local.Out, local.Err)
		}
	})
}
