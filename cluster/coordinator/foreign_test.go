package coordinator

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// A fallback has a foreign record back that all replicas have deleted, and whose tombstone they
// have collected. The fallback does not return it to reads or operations, and does not keep it
// together with the next write.
func TestReappearedForeignRecordCountsAsAbsent(t *testing.T) {
	test := func(t *testing.T, operation string, down, at int) {
		tc, list := newFiveNodes(t, op.Sloppy, "k")
		tc.takeDown(list[0])
		tc.deliverUntil(list[1].submit("set", "k", "old"))
		tc.deliverAll()
		kept := list[3]
		kept.store.mu.Lock()
		delete(kept.store.records, hintName(list[0].id, "k"))
		kept.store.mu.Unlock()
		if got := kept.values("k"); !slices.Equal(got, []string{"old"}) {
			t.Fatalf("the fallback has %q", got)
		}
		for _, n := range list[:3] {
			n.clearStore()
		}
		kept.node.SetCollected(tc.ring.PartitionOf(ring.TokenOf(0, []byte("k"))), kept.node.Options.Clock.Last())
		tc.takeDown(list[:down]...)
		r := list[at].submit(operation, "k", "new")
		tc.deliverUntil(r)
		tc.deliverAll()
		if r.Err != nil {
			t.Fatal(r.Err)
		}
		if operation == "get" {
			if len(r.Out) > 0 {
				t.Errorf("a read returns %q", r.Out)
			}
		} else if got := kept.values("k"); !slices.Equal(got, []string{"new"}) {
			t.Errorf("the fallback holds %q", got)
		}
	}
	for _, c := range []struct {
		op       string
		down, at int // number of replicas that are down, and the node that gets the request
	}{{"get", 2, 2}, {"append", 2, 2}, {"append", 3, 3}} {
		t.Run(fmt.Sprint(c.op, c.down), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(t, c.op, c.down, c.at) })
		})
	}
}

// A replica has an old disk back, and only the reader can reach it. The read must not send the
// other replicas versions that they have deleted and whose tombstones they have collected, alone or
// together with later writes.
func TestReadRestoresNoCollectedVersion(t *testing.T) {
	for _, since := range [][]string{nil, {"new"}} {
		t.Run(fmt.Sprint(since), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tc, list := newFiveNodes(t, op.Sloppy, "k")
				tc.deliverUntil(list[0].submit("set", "k", "old"))
				tc.deliverAll()
				for _, n := range list[1:3] {
					n.clearStore()
					n.node.Options.Replica.SetDeathHorizon(0, ring.Slots-1, n.node.Options.Clock.Last())
				}
				for _, value := range since {
					time.Sleep(time.Second)
					tc.whileIsolated(list[1], func() { tc.storeAtOne(list[1], "k", value) })
				}
				tc.deliverUntil(list[4].submitAt(op.Levels{R: op.All, W: op.All}, "get", "k"))
				tc.deliverAll()
				for i, n := range list[1:3] {
					if got := n.values("k"); !slices.Equal(got, since) {
						t.Errorf("replica %d has %q", i+1, got)
					}
				}
			})
		})
	}
}

// A replica gets a write so late that its value was deleted meanwhile, and the tombstone collected.
func TestLateWriteRestoresNoCollectedVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := newTestCluster(t, 3)
		list := tc.preferenceList("k")
		list[0].submit("set", "k", "old")
		late, ok := tc.take(list[0], list[2], wire.Replicate)
		if !ok {
			t.Fatal("the write was not sent")
		}
		tc.deliverAll()
		for _, n := range list {
			n.clearStore()
			n.node.Options.Replica.SetDeathHorizon(0, ring.Slots-1, list[0].node.Options.Clock.Last())
		}
		tc.handle(late)
		if got := list[2].values("k"); got != nil {
			t.Errorf("the replica has %q", got)
		}
	})
}

// A fallback that once was a replica still has a horizon. It keeps an object whole all the same: without its old values
// the context would not tell the replica which others of that age the write has replaced.
func TestFallbackKeepsValuesFromBeforeItsFormerHorizon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc, list := newFiveNodes(t, op.Sloppy, "k")
		tc.deliverUntil(list[1].submit("set", "k", "old"))
		tc.deliverAll()
		fallback := list[3]
		fallback.node.Options.Replica.SetDeathHorizon(0, ring.Slots-1, list[0].node.Options.Clock.Last())
		time.Sleep(time.Second)
		tc.takeDown(list[0])
		tc.deliverUntil(list[1].submit("beside", "k", "new"))
		tc.deliverAll()
		if got := slices.Sorted(slices.Values(fallback.values("k"))); !slices.Equal(got, []string{"new", "old"}) {
			t.Errorf("the fallback holds %q", got)
		}
	})
}
