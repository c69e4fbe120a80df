package coordinator

import (
	"testing"

	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

func TestStrandsOfOnePartition(t *testing.T) {
	tc := newLeaderlessClusterWith(t, 3, ring.Options{Partitions: 1, N: 3})
	n := tc.nodes[1]
	strand := func(kind wire.Kind, db uint8, key string) (uint64, bool) {
		return n.Strand(&wire.Message{Kind: kind, Epoch: n.node.View().Epoch, DB: db, Token: ring.TokenOf(0, []byte(key))})
	}
	a, sorted := strand(wire.Replicate, 0, "{a}1")
	same, _ := strand(wire.Replicate, 0, "{a}2")
	if other, _ := strand(wire.Replicate, 0, "b"); !sorted || a != same || a == other {
		t.Errorf("objects of one slot have the strands %d and %d, and that of another slot %d", a, same, other)
	}
	if _, sorted := strand(wire.ReplicateMany, 0, "a"); sorted {
		t.Error("a list may overtake the objects of its other slots")
	}
	if _, sorted := strand(wire.Replicate, replica.Journals, "a"); sorted {
		t.Error("a journal may overtake the effects of its entries")
	}
}
