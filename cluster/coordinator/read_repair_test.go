package coordinator

import (
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/internal/replicate"
	"kvstore/cluster/op"
	"kvstore/cluster/rpc/wire"
	"kvstore/cluster/vclock/hlc"
)

// Where R+W<=N, a read answers at once. Copies that were behind, its own or another one, are
// repaired afterwards.
func TestReadDoesNotWaitForRepairWithoutOverlap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for newest := range 2 {
			tc := newTestCluster(t, 3)
			list := tc.preferenceList("k")
			list[0].submitAt(op.Levels{W: op.All}, "set", "k", "old")
			tc.deliverAll()
			tc.whileIsolated(list[newest], func() { tc.storeAtOne(list[newest], "k", "new") })
			r := list[0].submitAt(op.Levels{R: op.Two, W: op.One}, "get", "k")
			tc.deliver(list[0], list[1], wire.Read)
			tc.deliver(list[1], list[0], wire.ReadReply)
			if !r.finished() || r.Err != nil || string(r.Out) != "new" {
				t.Errorf("newest at %d: finished %v, %q, %v", newest, r.finished(), r.Out, r.Err)
			}
			tc.deliverAll()
			for pos, n := range list[:2] {
				if got := n.values("k"); !slices.Equal(got, []string{"new"}) {
					t.Errorf("newest at %d: position %d holds %q", newest, pos, got)
				}
			}
		}
	})
}

func TestReadAsksAnotherReplicaWhenRepairFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := newTestCluster(t, 3)
		list := tc.preferenceList("k")
		a, c := list[0], list[2]
		c.store.failWrites(op.ErrFull)
		w := a.submit("set", "k", "v")
		tc.deliverAll()
		if w.Err != nil {
			t.Fatal(w.Err)
		}
		r := c.submit("get", "k")
		tc.deliverAll()
		if !r.finished() || r.Err != nil || string(r.Out) != "v" {
			t.Fatalf("a and b hold the value, c's disk is full: finished %v, %q, %v", r.finished(), r.Out, r.Err)
		}
		r = a.submit("get", "k")
		tc.deliverAll()
		if !r.finished() || r.Err != nil || string(r.Out) != "v" {
			t.Fatalf("finished %v, %q, %v", r.finished(), r.Out, r.Err)
		}
	})
}

// A read has the answer of one replica and waits for another. Meanwhile two replicas acknowledge a
// write. Then the third replica, which has not seen that write and whose clock is slow, writes,
// too. Its value never becomes the value of the key, because later reads see the first write. This
// read must return the first write as well. It does, because a replica that is repaired answers
// with what else it holds. Found by seed 2744 of the simulator.
func TestReadSeesWritesThatReplicasGotMeanwhile(t *testing.T) {
	for _, c := range []struct {
		name   string
		reader int
		level  op.Level
	}{{"the local copy", 0, op.Quorum}, {"copies of others", 2, op.All}} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var slow atomic.Uint64 // the node whose clock is slow
				tc := newTestCluster(t, 3, func(o *Options) {
					self := o.Self
					o.Clock = hlc.New(hlc.Options{Now: func() time.Time {
						if slow.Load() == uint64(self) {
							return time.Now().Add(-400 * time.Millisecond)
						}
						return time.Now()
					}})
				})
				list := tc.preferenceList("k")
				first, other := list[0], list[1]
				slow.Store(uint64(other.id))
				read := list[c.reader].submitAt(op.Levels{R: c.level}, "get", "k")
				late, _ := tc.take(list[c.reader], other, wire.Read)
				tc.deliverAll() // the other replicas have answered that they hold nothing
				write := first.submit("set", "k", "in force")
				tc.drop(first, other, wire.Replicate)
				tc.deliverAll()
				tc.whileIsolated(other, func() { tc.storeAtOne(other, "k", "never in force") })
				tc.handle(late)
				tc.deliverAll()
				if !write.finished() || write.Err != nil || !read.finished() || read.Err != nil {
					t.Fatalf("the write: finished %v, %v; the read: finished %v, %v", write.finished(), write.Err, read.finished(), read.Err)
				}
				if late := tc.getFromAll(list[c.reader], "k"); string(read.Out) != late {
					t.Errorf("the read returned %q, and a later one %q", read.Out, late)
				}
			})
		})
	}
}

// fireReadTimers fires a timer of all waiting reads.
func (n *testNode) fireReadTimers(why inflight.Reason) {
	ids, ws := n.node.Waiters.All()
	for i, w := range ws {
		if _, ok := w.(*replicate.Replication); !ok {
			w.Wake(ids[i], why)
		}
	}
}

// A replica that was asked by a hedge answers during a repair, so its answer is not used. When
// another replica cannot be repaired, the read asks the first one again.
func TestReplicaThatAnsweredDuringRepairIsAskedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := newTestCluster(t, 3)
		list := tc.preferenceList("k")
		tc.storeAtOne(list[0], "k", "v")
		r := list[0].submitAt(op.Levels{Timeout: time.Minute}, "get", "k")
		list[0].fireReadTimers(inflight.WakeHedge)
		tc.deliver(list[0], list[1], wire.Read)
		tc.deliver(list[1], list[0], wire.ReadReply)
		tc.deliver(list[0], list[2], wire.Read)
		tc.deliver(list[2], list[0], wire.ReadReply)
		list[1].store.failWrites(op.ErrFull)
		tc.deliverAll()
		if !r.finished() || r.Err != nil || string(r.Out) != "v" {
			t.Fatalf("finished %v, %q, %v", r.finished(), r.Out, r.Err)
		}
		if !list[2].hasRecord("k") {
			t.Error("only one replica holds the value that was read")
		}
	})
}

// A replica answers that it holds the same object as the reader's node did when it asked. Since
// then the local copy was repaired, so the answer does not refer to what that holds now.
func TestLateSameRefersToOlderLocalCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := newTestCluster(t, 5)
		list := tc.preferenceList("k")
		first := list[0].submit("set", "k", "old")
		tc.deliverAll()
		tc.whileIsolated(list[1], func() { tc.storeAtOne(list[1], "k", "new") })
		r := list[0].submitAt(op.Levels{Timeout: time.Minute}, "get", "k")
		list[0].fireReadTimers(inflight.WakeHedge)
		late, ok := tc.take(list[0], list[3], wire.Read)
		if !ok || first.Err != nil {
			t.Fatal("the read was not hedged")
		}
		tc.handle(late)
		late, _ = tc.take(list[3], list[0], wire.ReadReply)
		for _, other := range list[1:3] {
			tc.deliver(list[0], other, wire.Read)
			tc.deliver(other, list[0], wire.ReadReply)
		}
		list[2].store.failWrites(op.ErrFull)
		tc.deliver(list[0], list[2], wire.Replicate)
		tc.deliver(list[2], list[0], wire.ReplicateAck)
		tc.handle(late)
		tc.deliverAll()
		if !r.finished() || r.Err != nil || string(r.Out) != "new" {
			t.Fatalf("finished %v, %q, %v", r.finished(), r.Out, r.Err)
		}
		// Another quorum.
		list[2].store.failWrites(nil)
		tc.takeDown(list[:2]...)
		again := list[3].submit("get", "k")
		if tc.deliverAll(); !again.finished() || string(again.Out) != "new" {
			t.Errorf("a later read: finished %v, %q, %v", again.finished(), again.Out, again.Err)
		}
	})
}
