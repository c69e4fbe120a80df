package coordinator

import (
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/owner"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// A new leader of strict keys reads a quorum before it runs a write. In sloppy mode a soft primary relies on its copy
// while the partition is settled.
func TestStrictModeReadsQuorumFirst(t *testing.T) {
	for _, c := range []struct {
		mode  op.Mode
		op    string
		first wire.Kind
	}{
		{op.Strict, "setnx", wire.Collect}, {op.Strict, "append", wire.Collect}, {op.Strict, "set", wire.Collect},
		{op.Sloppy, "setnx", wire.Replicate}, {op.Sloppy, "append", wire.Replicate}, {op.Sloppy, "set", wire.Replicate},
	} {
		synctest.Test(t, func(t *testing.T) {
			tc := newTestCluster(t, 3)
			primary := tc.preferenceList("k")[0]
			w := primary.submitAt(op.Levels{Mode: c.mode}, c.op, "k", "v")
			tc.awaitCalls()
			if e, ok := tc.take(primary, nil, 0); !ok || e.kind != c.first {
				t.Errorf("%v: %s begins with %v, want %v", c.mode, c.op, e.kind, c.first)
			} else {
				tc.handle(e)
			}
			if tc.deliverAll(); !w.finished() || w.Err != nil {
				t.Errorf("%v: %s: finished %v, %v", c.mode, c.op, w.finished(), w.Err)
			}
		})
	}
}

// The soft primary has missed an acknowledged write, and has not noticed any change of reach. In
// strict mode it finds the write before its own operation writes anything.
func TestStrictModeSeesAcknowledgedWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := newTestCluster(t, 3, strictMode)
		list := tc.preferenceList("k")
		primary, second, third := list[0], list[1], list[2]
		second.node.SetReach(primary.id, quorum.Down) // the two disagree about which nodes are up
		b := second.submit("setnx", "k", "b")
		for !b.finished() { // the first replica gets no messages
			tc.deliverBetween(second, third)
			tc.deliverBetween(third, second)
			time.Sleep(callPause)
		}
		if b.Err != nil || string(b.Out) != "1" {
			t.Fatalf("%q, %v", b.Out, b.Err)
		}
		a := primary.submit("setnx", "k", "a")
		for _, other := range list[1:] {
			if _, wrote := tc.take(primary, other, wire.Replicate); wrote {
				t.Error("the operation wrote before it had read a quorum")
			}
		}
		if tc.deliverAll(); !a.finished() || a.Err != nil || string(a.Out) != "0" {
			t.Errorf("SETNX of a key that exists: %q, %v", a.Out, a.Err)
		}
	})
}

// The key had three replicas, and now has two. The second of them and the one that is gone have acknowledged
// a number. INCR at the first replica must see it. Two lists that differ by one replica have
// majorities that meet, and nothing less does.
func TestQuorumIsMajorityAfterListChanged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := newTestClusterOf(t, 3, 2)
		list := tc.preferenceList("k")
		tc.whileIsolated(list[1], func() { tc.storeAtOne(list[1], "k", "1") })
		v := list[0].node.View()
		list[0].node.Note(owner.Stale, v.Ring.PartitionOf(ring.TokenOf(0, []byte("k"))))
		next := list[0].submit("incr", "k")
		if tc.deliverAll(); string(next.Out) != "2" {
			t.Errorf("INCR replies %q, %v", next.Out, next.Err)
		}
	})
	for n := 1; n < ring.MaxReplicas; n++ {
		for _, pair := range [][2]int{{n, n + 1}, {n + 1, n}} {
			written, read := pair[0]/2+1, int(quorum.ReadLevel(pair[1], pair[1]/2+1))
			if written+read <= n+1 {
				t.Errorf("%d of %d replicas have a write, and %d of %d are read: these need not meet", written, pair[0], read, pair[1])
			}
		}
	}
}
