package coordinator

import (
	"sync"
	"testing"
	"testing/synctest"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/rpc/wire"
)

// Timers, new rings, broken connections and answers arrive while a request ends and its memory is
// reused for the next one. They must not touch it. The race detector finds out if they do.
func TestLateEventsDoNotTouchReusedRequests(t *testing.T) {
	late := map[string]func(w inflight.Waiter, id uint64, from *testNode){
		"ring":    func(w inflight.Waiter, id uint64, _ *testNode) { w.Wake(id, inflight.WakeRing) },
		"silence": func(w inflight.Waiter, id uint64, _ *testNode) { w.Wake(id, inflight.WakeSilent) },
		"hedge":   func(w inflight.Waiter, id uint64, _ *testNode) { w.Wake(id, inflight.WakeHedge) },
		"time":    func(w inflight.Waiter, id uint64, _ *testNode) { w.Wake(id, inflight.WakeDeadline) },
		"loss":    func(w inflight.Waiter, id uint64, from *testNode) { w.Lost(id, from.id) },
		"ack": func(w inflight.Waiter, id uint64, from *testNode) {
			w.Receive(id, from.id, &wire.Message{Kind: wire.ReplicateAck, ID: id})
		},
		"refusal": func(w inflight.Waiter, id uint64, from *testNode) {
			w.Receive(id, from.id, &wire.Message{Kind: wire.WriteReply, ID: id, Status: wire.WrongEpoch})
		},
	}
	for what, come := range late {
		for _, op := range []string{"set", "setnx", "get"} {
			t.Run(what+" of "+op, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					tc := newTestCluster(t, 3)
					list := tc.preferenceList("k")
					for i := range 300 {
						entry, other := list[0], list[1]
						if i%2 == 1 {
							entry, other = list[2], list[0]
						}
						r := entry.submit(op, "k", "v")
						ids, ws := entry.node.Waiters.All()
						var events sync.WaitGroup
						for j, w := range ws {
							events.Go(func() { come(w, ids[j], other) })
						}
						tc.deliverAll()
						events.Wait()
						tc.deliverAll()
						<-r.done
					}
				})
			})
		}
	}
}
