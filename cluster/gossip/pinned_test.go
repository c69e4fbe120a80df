package gossip

import (
	"testing"

	"kvstore/tests/pinned"
)

func TestPinnedMeta(t *testing.T) {
	m := Meta{NodeID: 1, Incarnation: 2, ClusterID: 3, Generation: 4, Epoch: 5, RingHash: 6, Weight: 1.5, Name: "n", DC: "d", Rack: "r", RPC: "h:1", Client: "h:2", Gossip: "h:3"}
	b, err := m.Append(nil)
	if err != nil {
		t.Fatal(err)
	}
	pinned.Open(t).Check("meta", b)
}

func TestPinned030Probe(t *testing.T) {
	pinned.Open(t).Check("ring", (&Meta{ClusterID: 3, Generation: 4, Epoch: 5, RingHash: 6}).appendRing(nil))
}
