package coordinator

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/storage/budget"
)

// A request whose answers do not fit into the queues ends at once, and not at its deadline.
func TestAnswerThatFindsItsQueueFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := newTestClusterOf(t, 4, 3)
		replicas, other := tc.preferenceList("k"), tc.nodes[1]
		replicas[0].submit("set", "k", strings.Repeat("v", budget.Small))
		tc.deliverAll()
		for _, n := range tc.nodes {
			if n.node.View().Local[tc.ring.PartitionOf(ring.TokenOf(0, []byte("k")))] < 0 {
				other = n
			}
			n.onSend = func(m *wire.Message) error {
				if wire.Bound(m) > budget.Small {
					return errTestFull
				}
				return nil
			}
		}
		replicas[0].node.Options.Ops["peek"] = &op.Op{Name: "peek", Write: true, Run: replicas[0].node.Options.Ops["get"].Run}
		other.node.Options.Ops["peek"] = replicas[0].node.Options.Ops["peek"]
		for operation, want := range map[string]error{"get": budget.ErrShort, "peek": op.ErrTimeout} {
			r := other.submit(operation, "k")
			if tc.deliverAll(); !r.finished() || !errors.Is(r.Err, want) {
				t.Errorf("%s: finished %v, with %v", operation, r.finished(), r.Err)
			}
		}
	})
}

// A write waits for memory on a worker, so Submit takes no time.
func TestWriteDoesNotSleepOnItsLoop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := newTestCluster(t, 1)
		used, _ := budget.Heap()
		room := 8*used + 1<<30
		budget.Set(func() int64 { return room })
		defer budget.Set(nil)
		n, most := tc.nodes[1], int(room/2)
		n.node.Options.Ops["grow"] = &op.Op{Name: "grow", Write: true, Run: func(c *op.Call) { c.Reserve(most) }}
		if err := budget.TryReserve(most); err != nil {
			t.Fatal(err)
		}
		began, r := time.Now(), n.submit("grow", "k")
		if took := time.Since(began); took > 0 {
			t.Errorf("Submit has slept for %v", took)
		}
		if <-r.done; r.Err != nil {
			t.Errorf("after the other promise has faded: %v", r.Err)
		}
	})
}

// The answer that ends the quorum read of a write arrives on an event loop. A large write leaves that loop.
func TestLargeWriteRunsAgainOnAWorker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := newTestCluster(t, 3)
		replicas := tc.preferenceList("k")
		first := replicas[0]
		first.node.Options.Ops["long"] = &op.Op{Name: "long", Write: true, Run: func(c *op.Call) {
			if c.Exists {
				time.Sleep(time.Millisecond)
				c.Put(c.Args[2], 0)
				c.Out = append(c.Out, "ran"...)
			}
		}}
		for _, n := range replicas[1:] {
			tc.whileIsolated(n, func() { tc.storeAtOne(n, "k", "old") })
		}
		first.node.SetFilled(tc.ring.PartitionOf(ring.TokenOf(0, []byte("k"))), false)
		began, r := time.Now(), first.submit("long", "k", strings.Repeat("v", 2*op.Large))
		if tc.deliverAll(); time.Since(began) > 0 {
			t.Error("the write has run where its answers arrive")
		}
		if tc.deliverUntil(r); string(r.Out) != "ran" {
			t.Errorf("%q, %v", r.Out, r.Err)
		}
	})
}

// A replica reserves memory for the effects of a large transaction, as for those of a large write.
func TestLargeTransactionNeedsMemoryAtItsReplicas(t *testing.T) {
	inTxnScene(t, func(s *txnScene) {
		value := strings.Repeat("v", op.Large)
		s.run(s.a, "set A1 "+value+"; set A2 "+value)
		budget.Set(func() int64 { return op.Large })
		defer budget.Set(nil)
		if kinds := s.flow(); !slices.Contains(kinds, wire.ReplicateMany) || s.b.hasRecord(s.tags.Replace("A1")) {
			t.Errorf("after %v a replica without memory has the effects", kinds)
		}
	})
}
