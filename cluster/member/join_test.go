package member

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"testing"

	"kvstore/cluster/gossip"
	"kvstore/cluster/ring"
	"kvstore/cluster/ring/consensus"
	"kvstore/cluster/ring/forming"
	"kvstore/cluster/rpc/call"
	"kvstore/cluster/rpc/wire"
	"kvstore/storage/vfs"
)

func TestStrangersDoNotChangeTheRing(t *testing.T) {
	t.Parallel()
	n := openAlone(t)
	epoch := n.View.Epoch()
	twin := n.Member.Self()
	twin.ID++
	a := &adder{
		shared: n.shared, freeze: n.freeze, change: n.register.change, adding: make(chan struct{}, 1),
	}
	if _, err := a.add(t.Context(), twin, true); !errors.Is(err, ErrRefused) || !strings.Contains(err.Error(), `named "alone" already`) {
		t.Errorf("a name that is taken: %v", err)
	}
	other, _, err := ring.Build(nil, []ring.Member{n.Member.Self()}, ring.Options{ClusterID: 1, ClusterName: "other", Partitions: 16})
	if err != nil {
		t.Fatal(err)
	}
	request := consensus.Request{Kind: consensus.Learn, Ring: other}
	if _, err := n.register.serve(t.Context(), 1<<63, request.Encode()); err == nil {
		t.Error("the ring of another cluster was taken")
	}
	vote := consensus.Request{Kind: consensus.Prepare, Base: consensus.BaseOf(n.View.Load()), Ballot: consensus.Ballot{Counter: 9, Node: 9}}
	if _, err := n.register.serve(t.Context(), 1<<63, vote.Encode()); !errors.Is(err, ErrRefused) {
		t.Errorf("who is no member was promised something: %v", err)
	}
	if n.View.Epoch() != epoch {
		t.Errorf("the ring is of epoch %d, and was of %d", n.View.Epoch(), epoch)
	}
}

// A node that has promised to found a cluster with others founds none alone.
func TestAPromiseToFoundIsKept(t *testing.T) {
	t.Parallel()
	n := openOn(t, vfs.NewMem())
	if a, err := n.founder.vote(forming.Request{Cluster: 0xc1, Founder: n.ID.Node + 1}); err != nil || a.Promise.Cluster != 0xc1 {
		t.Fatalf("it answers %+v, %v", a, err)
	}
	n.stop()
	if err := openOn(t, n.Dir.FS).StartGossip(); err == nil || !strings.Contains(err.Error(), "has promised to begin cluster 00000000000000c1") {
		t.Errorf("alone it begins a cluster: %v", err)
	}
}

// A node whose release speaks another version of the protocol gets the reason in the words of
// the member, and does not ask again.
func TestAnotherVersionIsRefused(t *testing.T) {
	t.Parallel()
	n := openAlone(t)
	member, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer member.Close()
	go func() { // ends with the one connection
		conn, err := member.Accept()
		if err != nil {
			return
		}
		defer conn.Close()
		var b wire.Builder
		b.Add(&wire.Message{Kind: wire.HelloAck, Status: wire.Refused, Body: []byte("protocol version 4, this node speaks 9; run releases that speak the same")})
		if _, err := conn.Write(b.Seal()); err == nil {
			_, _ = io.Copy(io.Discard, conn) // until the dialer has read it and ends
		}
	}()
	_, err = n.joiner.askMember(t.Context(), gossip.Meta{Name: "n9", RPC: member.Addr().String()}, call.Join, nil, call.Patience)
	if !errors.Is(err, ErrRefused) || !strings.Contains(err.Error(), "node n9: ") || !strings.Contains(err.Error(), "protocol version 4, this node speaks 9; run releases") {
		t.Errorf("it is told %v", err)
	}
}

// Where partitions have to move, one plan adds all nodes that wait.
func TestOnePlanAddsAllWaitingNodes(t *testing.T) {
	t.Parallel()
	n := openAlone(t)
	n.Replica.MarkHoldsData()
	a := &adder{shared: n.shared, freeze: n.freeze, change: n.register.change, adding: make(chan struct{}, 1)}
	named := func(id ring.NodeID, name string) ring.Member {
		m := n.Member.Self()
		m.ID, m.Name = id, name
		return m
	}
	for _, m := range []ring.Member{named(2, "second"), named(3, "third"), named(4, "second")} {
		a.enqueue(&m)
	}
	var next *ring.Ring
	a.change = func(_ context.Context, f func(*ring.Ring) (*ring.Ring, error)) (_ *ring.Ring, err error) {
		next, err = f(n.View.Load())
		return next, err
	}
	_, err := a.add(t.Context(), named(1, "first"), true)
	must(t, err)
	if next.Epoch != n.View.Epoch()+1 || len(next.Voters()) != 4 || next.Member(4) != nil {
		t.Fatalf("epoch %d has the members %v", next.Epoch, next.Members)
	}
	for id := ring.NodeID(1); id <= 3; id++ {
		if !slices.ContainsFunc(next.Transfers, func(t ring.Transfer) bool { return t.To == id }) {
			t.Errorf("node %v gets no partition", id)
		}
	}
}
