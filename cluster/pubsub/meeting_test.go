package pubsub

import (
	"testing"
	"testing/synctest"

	"kvstore/cluster/ring"
)

func TestMeeting(t *testing.T) {
	members := []ring.Member{{ID: 1}, {ID: 2}, {ID: 3}, {ID: 4, State: ring.Removed}}
	for name, end := range map[string]func(n *network){
		"heard":  func(n *network) { n.hubs[2].PeerUp(1); n.settle() },
		"away":   func(n *network) { n.hubs[0].PeerAway(3) },
		"left":   func(n *network) { n.hubs[0].MeetOnly(members[:2]) },
		"silent": func(n *network) { n.pass(checkEvery) },
		"slow": func(n *network) {
			n.hubs[0].o.Living = func() []ring.NodeID { return []ring.NodeID{3} }
			if n.pass(meetLiving - meetWithin); n.hubs[0].Acquaintance() != Meeting {
				t.Error("a living member was not awaited")
			}
			n.pass(checkEvery)
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := newNetwork(t, 3)
			news := n.subscribe(t, 1, Shard, "news")
			n.hubs[1].PeerDown(1)
			n.hubs[2].PeerDown(1)
			h := New(n.hubs[0].o)
			n.hubs[0], h.o.Living = h, func() []ring.NodeID { return []ring.NodeID{1, 2} }
			expect := func(want Acquaintance) {
				t.Helper()
				if got := h.Acquaintance(); got != want {
					t.Fatalf("%s: acquaintance %d, want %d", name, got, want)
				}
			}
			expect(Outside)
			h.Meet(members)
			n.hubs[1].PeerUp(1)
			n.settle() // the interest may arrive before this node notices the connection
			h.PeerUp(2)
			h.PeerUp(3)
			n.pass(meetWithin - checkEvery)
			expect(Meeting)
			end(n)
			expect(Met)
			<-h.Met()
			h.Publish(Shard, []byte("news"), []byte("hello"))
			n.settle()
			news.expect(t, "news hello")
		})
	}
}
