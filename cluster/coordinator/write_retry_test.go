package coordinator

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/rpc/wire"
)

func TestSecondRunDoesNotUndoLaterWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := newTestCluster(t, 3)
		list := tc.preferenceList("k")
		primary, entry, third := list[0], list[1], list[2]
		tc.whileIsolated(third, func() { tc.storeAtOne(third, "k", "stranded") })

		first := entry.submit("set", "k", "v1")
		tc.deliver(entry, primary, wire.Write)
		tc.deliver(primary, entry, wire.Replicate)
		if !first.finished() || first.Err != nil {
			t.Fatalf("the entry node and the soft primary hold v1: %v", first.Err)
		}
		second := entry.submit("set", "k", "v2")
		tc.deliver(entry, primary, wire.Write)
		tc.deliver(primary, entry, wire.Replicate)
		if !second.finished() || second.Err != nil {
			t.Fatal(second.Err)
		}
		// Only now does the third replica answer that v1 had not seen its value.
		tc.deliver(primary, third, wire.Replicate)
		tc.deliver(third, primary, wire.ReplicateAck)
		tc.deliverAll()
		if got := tc.getFromAll(primary, "k"); got != "v2" {
			t.Fatalf("v2 was acknowledged last, the key holds %q", got)
		}
	})
}

func TestFailedSecondRunEndsInTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := newTestCluster(t, 3)
		list := tc.preferenceList("k")
		primary, third := list[0], list[2]
		tc.whileIsolated(third, func() { tc.storeAtOne(third, "k", "stranded") })
		w := primary.submit("set", "k", "v1")
		primary.store.failWrites(op.ErrFull)
		tc.deliver(primary, third, wire.Replicate)
		tc.deliver(third, primary, wire.ReplicateAck)
		primary.Lost(list[1].id) // so the write needs the third replica, and a second run
		if !w.finished() || !errors.Is(w.Err, op.ErrTimeout) {
			t.Fatalf("v1 is stored at two nodes: finished %v, %v, want ErrTimeout", w.finished(), w.Err)
		}
	})
}

func TestFailedConditionOnBusyKeyEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := newTestCluster(t, 3)
		list := tc.preferenceList("k")
		primary, second, third := list[0], list[1], list[2]
		set := primary.submit("set", "k", "v")
		tc.deliverAll()
		if set.Err != nil || !set.finished() {
			t.Fatal(set.Err)
		}
		nx := primary.submit("setnx", "k", "mine")
		for range 20 {
			// Another write runs between each run of the condition and its quorum read.
			primary.submit("set", "k", "other")
			for _, other := range []*testNode{second, third} {
				tc.deliverBetween(primary, other)
				tc.deliverBetween(other, primary)
			}
			if nx.finished() {
				break
			}
		}
		if !nx.finished() || nx.Err != nil || string(nx.Out) != "0" {
			t.Fatalf("finished %v, reply %q, error %v", nx.finished(), nx.Out, nx.Err)
		}
	})
}

// The soft primary dies, and the next one refuses the first question about the lost write for its timestamp.
func TestRetryOutlastsARefusedInquiry(t *testing.T) {
	inTxnScene(t, func(s *txnScene) {
		list := s.preferenceList(s.tags.Replace("A1"))
		r := list[2].submitAt(op.Levels{Mode: op.Strict}, "incr", s.tags.Replace("A1"))
		s.takeAll()
		s.takeDown(s.a)
		time.Sleep(50 * time.Millisecond)
		var inquiry wire.Message
		e, _ := s.take(list[2], list[1], wire.Write)
		if _, err := inquiry.Decode(e.bytes); err != nil {
			t.Fatal("no inquiry was sent:", err)
		}
		list[1].node.Reject(list[2].id, &inquiry, wire.Refused, "")
		s.expect(r, "1")
	})
}
