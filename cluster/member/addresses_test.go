package member

import (
	"testing"

	"kvstore/cluster/gossip"
	"kvstore/cluster/ring"
)

func TestIsolationEndsWhenAnotherMemberDies(t *testing.T) {
	t.Parallel()
	n := openAlone(t)
	must(t, n.adopt(withAnother(t, n)))
	hasPeers := func() bool { return n.addresses.peers(n.View.Load(), 0) != nil }
	n.Isolate(func() bool { return true })
	soon(t, "the isolation", func() bool { return !hasPeers() })
	gossipEvents{n.Member}.Dead(n.ID.Node + 1)
	soon(t, "its end", hasPeers)
}

func TestAMemberStartedAtAnotherAddressIsFollowed(t *testing.T) {
	t.Parallel()
	n := openAlone(t)
	if err := n.adopt(withAnother(t, n)); err != nil {
		t.Fatal(err)
	}
	r := n.View.Load()
	var other ring.NodeID
	for _, m := range r.Members {
		if m.ID != n.ID.Node {
			other = m.ID
		}
	}
	gossipEvents{n.Member}.Alive(gossip.Meta{
		NodeID: other, Incarnation: 1, ClusterID: r.ClusterID, Epoch: r.Epoch, Name: "another", DC: "dc1", Rack: "rack1", Weight: 1,
		RPC: "127.0.0.1:9", Client: "127.0.0.1:10", Gossip: "127.0.0.1:11",
	})
	for _, p := range n.addresses.peers(r, 0) {
		if p.ID == other && p.Addr != "127.0.0.1:9" {
			t.Errorf("connects to %s", p.Addr)
		}
	}
	if m := n.Located(*r.Member(other)); m.Client != "127.0.0.1:10" {
		t.Errorf("clients are sent to %s", m.Client)
	}
}
