package lead

import (
	"context"
	"fmt"
	"testing"

	"kvstore/cluster/coordinator/internal/replicate"
	"kvstore/cluster/owner"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
	"kvstore/tests/pinned"
)

func TestPinnedMessages(t *testing.T) {
	p := pinned.Open(t)
	p.Check("request", appendRequest(nil, &owner.Request{Stamp: 1, Epoch: 2, Partitions: []ring.Partition{3, 4}}))
	p.Check("answers", []byte{owner.Used, owner.Later})
	p.Check("unfinished write", appendUnfinished(nil, replicate.UnfinishedWrite{DB: 1, Key: []byte("key"), Object: []byte("object")}))
}

func TestPinned020Yield(t *testing.T) {
	ringOf := func(id ring.NodeID) *ring.Ring {
		only := ring.Member{ID: id, Incarnation: 1, Name: "n", DC: "d", Rack: "r", Weight: 1, RPC: "x:1", Gossip: "x:2", Client: "x:3"}
		r, _, err := ring.Build(nil, []ring.Member{only}, ring.Options{ClusterID: 1, ClusterName: "test", Partitions: 4, N: 1})
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	p, k := pinned.Open(t), &Keeper{o: Options{Self: 1, Calls: call.New(call.Options{Self: 1})}}
	k.o.Calls.Handle(call.Yield, func(_ context.Context, _ ring.NodeID, body []byte) ([]byte, error) {
		p.Check("request", body)
		return nil, nil
	})
	k.Prepare(t.Context(), ringOf(1), ringOf(2))
}

func TestPinned040LocalLead(t *testing.T) {
	pinned.Open(t).Check("name", fmt.Appendf(nil, "%d", owner.Local(5)))
}
