package pubsub

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
)

func TestMessageGoesOnceToEachInterestedNode(t *testing.T) {
	n := newNetwork(t, 3)
	channel, pattern, shard := n.subscribe(t, 1, Channel, "news"), n.subscribe(t, 1, Pattern, "n*"), n.subscribe(t, 2, Shard, "news")
	if got := n.hubs[0].Publish(Channel, []byte("news"), []byte("a")); got != 2 || len(n.queue) != 1 {
		t.Errorf("%d receivers and %d messages, want 2 and 1", got, len(n.queue))
	}
	long := strings.Repeat("0123456789", 100_000)
	n.hubs[0].Publish(Shard, []byte("news"), []byte(long))
	n.hubs[0].Publish(Shard, []byte("news"), nil)
	n.settle()
	channel.expect(t, "news a")
	pattern.expect(t, "news a")
	shard.expect(t, "news "+long, "news ")
}

func TestSilentNodeDelaysNobodyForLong(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t, 2)
		h, r, cache, synced := n.hubs[0], n.subscribe(t, 1, Channel, "c"), new(recorder), false
		n.hubs[1].SetCache(cache)
		n.stopped = 2
		h.Publish(Channel, []byte("c"), make([]byte, 2*window))
		h.Sync(func() { synced = true })
		if n.pass(checkEvery); synced || !h.Congested() {
			t.Fatalf("while the node is behind: synced %v, congested %v", synced, h.Congested())
		}
		if n.pass(silentAfter); !synced || h.Congested() {
			t.Fatalf("while the node is silent: synced %v, congested %v", synced, h.Congested())
		}
		if h.Publish(Channel, []byte("c"), make([]byte, maxBehind)); h.Metrics.Dropped.Load() != 1 {
			t.Error("a message above the bound was queued")
		}
		n.stopped = 0
		n.pass(silentAfter)
		cache.expect(t, "reset")
		if r.got[len(r.got)-1] != "closed" {
			t.Error("the subscriber has missed a message, and stays")
		}
		r.got = nil
		h.Publish(Channel, []byte("c"), []byte("again"))
		n.settle()
		r.expect(t, "c again")
	})
}

// TestStreamsRecover lets sends fail, and nodes notice reconnects at different times. Messages never
// repeat or change their order, and afterwards all nodes know all interest.
func TestStreamsRecover(t *testing.T) {
	for seed := range uint64(100) {
		synctest.Test(t, func(t *testing.T) {
			random, n := rand.New(rand.NewPCG(seed, 0)), newNetwork(t, 3)
			all := n.subscribe(t, 1, Channel, "all")
			n.refuses = func() bool { return random.IntN(15) == 0 }
			var held [3][]*Subscription
			for step := range 200 {
				i := random.IntN(3)
				switch h, draw := n.hubs[i], random.IntN(20); {
				case draw < 6:
					s, _ := h.Subscribe(Channel, "c", new(recorder), 0)
					held[i] = append(held[i], s)
				case draw < 12 && len(held[i]) > 0:
					h.Unsubscribe(held[i][0])
					held[i] = held[i][1:]
				case draw == 12:
					other := ring.NodeID((i+1+random.IntN(2))%3 + 1)
					h.PeerDown(other)
					h.PeerUp(other)
				case draw < 16:
					n.hubs[0].Publish(Channel, []byte("all"), fmt.Appendf(nil, "%03d", step))
				default:
					n.pass(checkEvery)
				}
			}
			n.refuses = nil
			n.pass(2 * silentAfter)
			for i, h := range n.hubs {
				if got, want := h.Receivers(Channel, []byte("c")), len(held[0])+len(held[1])+len(held[2]); got != want {
					t.Errorf("seed %d: node %d knows %d of %d subscribers", seed, i, got, want)
				}
			}
			all.got = slices.DeleteFunc(all.got, func(got string) bool { return got == "closed" })
			all.expect(t, slices.Compact(slices.Sorted(slices.Values(all.got)))...)
		})
	}
}

func TestLostRequestForAStreamIsRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t, 2)
		n.subscribe(t, 1, Channel, "c")
		n.pass(checkEvery)
		n.refuses = func() bool { return true }
		n.hubs[0].PeerDown(2)
		n.hubs[0].PeerUp(2)
		n.refuses = nil
		n.pass(2 * silentAfter)
		if got := n.hubs[0].Receivers(Channel, []byte("c")); got != 1 {
			t.Errorf("the node knows %d subscribers", got)
		}
	})
}

func TestInterestIsBounded(t *testing.T) {
	h, name := New(Options{}), strings.Repeat("x", maxInterest/2)
	s, _ := h.Subscribe(Channel, name, new(recorder), 0)
	if _, err := h.Subscribe(Shard, name, new(recorder), 0); err != ErrTooMany {
		t.Errorf("above the limit: %v", err)
	}
	h.Unsubscribe(s)
	if _, err := h.Subscribe(Shard, name, new(recorder), 0); err != nil {
		t.Errorf("after the first subscription has ended: %v", err)
	}
}

func TestEventsCostNothingWithoutListeners(t *testing.T) {
	n := newNetwork(t, 3)
	n.hubs[0].SetEvents("E$")
	if n.subscribe(t, 1, Pattern, "news.*"); n.demands[2] != (Demand{}) {
		t.Errorf("without a listener: %+v", n.demands[2])
	}
	if n.subscribe(t, 1, Pattern, "__*"); n.demands[2] != (Demand{Writes: op.EventString}) {
		t.Errorf("with a listener: %+v", n.demands[2])
	}
	n.hubs[0].SetEvents("")
	if n.settle(); n.demands[2] != (Demand{}) {
		t.Errorf("without a setting: %+v", n.demands[2])
	}
}

func TestCachesHearOfChanges(t *testing.T) {
	n, a, b, k := newNetwork(t, 3), new(recorder), new(recorder), replica.Key{Name: []byte("k")}
	n.hubs[0].SetCache(a)
	n.hubs[1].SetCache(b)
	n.settle()
	n.hubs[2].Read(1, 5, k.Name)
	n.hubs[2].Written(&nodestate.Change{Key: k, Writer: nodestate.Writer{Node: 1, Request: 7}})
	n.hubs[2].Stored(k, true)
	n.hubs[2].Stored(replica.Key{Name: []byte("repaired")}, false)
	n.settle()
	n.hubs[1].PeerDown(3)
	a.expect(t, "5 reads k", "k by 107", "repaired by 0")
	b.expect(t, "k by 0", "repaired by 0", "reset")
}

func TestWaitersWakeInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // all clients come at the same time
		n, woken := newNetwork(t, 3), new(recorder)
		q, key := QueueOf(0, []byte("q"), false), replica.Key{Token: ring.TokenOf(0, []byte("q"))}
		nodes := []int{2, 0, 2, 2, 1, 0, 1}
		var all []*Waiter
		for i, node := range nodes {
			w, _ := n.hubs[node].Wait([]Queue{q, q}, func() { woken.Deliver(fmt.Append(nil, i)) })
			all = append(all, w)
			n.settle()
		}
		for i, node := range nodes[:5] {
			woken.got = nil
			n.hubs[0].Stored(key, true)
			n.settle()
			woken.expect(t, fmt.Sprint(i))
			n.hubs[node].Leave(all[i])
			n.settle()
			woken.expect(t, fmt.Sprint(i+1))
		}
		n.stopped = 1
		n.pass(2 * silentAfter)
		if ahead, _ := n.hubs[1].Ahead(q, all[6]); ahead != 0 {
			t.Errorf("%d clients of a silent node are ahead", ahead)
		}
	})
}

// FuzzNotice checks that nothing a node has sent outlasts its membership.
func FuzzNotice(f *testing.F) {
	for what := range uint8(noticeResumed + 1) {
		f.Add(what, []byte("\x05\x01k\x01\x00\x00\x00\x01c\x01\x00\x00\x01\xff"))
	}
	f.Fuzz(func(t *testing.T, what uint8, body []byte) {
		h := newNetwork(t, 2).hubs[0]
		h.process(h.peer(2), notice(what), body)
		h.PeerDown(2)
		h.MeetOnly(nil)
		for kind, topics := range h.topics {
			if len(topics) > 0 {
				t.Errorf("topics of kind %d remain", kind)
			}
		}
	})
}

func TestEmptyKeyPassesOnlyEarlierBarriers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, key := newNetwork(t, 1).hubs[0], Awaited{Key: "q"}
		if _, err := h.Wait([]Queue{key.queue()}, func() {}); err != nil {
			t.Fatal(err)
		}
		looking, earlier := h.NewBarrier(key, func() {}), h.NewBarrier(key, func() {})
		latest := looking.Latest()
		later := h.NewBarrier(key, func() {})
		if looking.FoundEmpty(latest); !earlier.Reached() || later.Reached() {
			t.Errorf("reached: the earlier one %v, the later one %v", earlier.Reached(), later.Reached())
		}
	})
}

func TestLargeClusterProbesOnlyForWrittenKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, sends := newNetwork(t, ring.FewMembers+1), 0
		q, key := QueueOf(0, []byte("q"), false), replica.Key{Token: ring.TokenOf(0, []byte("q"))}
		var last *Waiter
		for _, h := range n.hubs[:3] {
			last, _ = h.Wait([]Queue{q}, func() {})
			n.settle()
		}
		n.refuses = func() bool { sends++; return false }
		if n.pass(silentAfter); sends > 0 {
			t.Errorf("idle nodes have sent %d messages", sends)
		}
		n.stopped = 1
		n.hubs[5].Stored(key, true)
		n.settle()
		n.pass(silentAfter + checkEvery)
		if ahead, _ := n.hubs[2].Ahead(q, last); ahead != 1 || sends > 20 {
			t.Errorf("%d clients are ahead after %d messages, want only that of the node that answers", ahead, sends)
		}
	})
}
