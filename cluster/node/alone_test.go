package node

import (
	"context"
	"encoding/binary"
	"slices"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"kvstore/cluster/keyspace"
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/cluster/ring/consensus"
	"kvstore/cluster/rpc/call"
	"kvstore/storage"
	"kvstore/storage/key"
	"kvstore/storage/vfs"
)

// openAlone starts a node that founds a cluster by itself.
func openAlone(t *testing.T, change ...func(*Options)) *Node {
	return openAloneOn(t, vfs.NewMem(), change...)
}

// openAloneOn is openAlone on a disk that may have the directory of an earlier node.
func openAloneOn(t *testing.T, disk vfs.FS, change ...func(*Options)) *Node {
	t.Helper()
	o := Options{
		Dir: "data", Storage: storage.Options{FS: disk, Logger: zerolog.Nop()}, Name: "alone",
		Gossip: "127.0.0.1:0", RPC: "127.0.0.1:0", Client: "127.0.0.1:1", Partitions: 16,
		Testing: Testing{BootID: "boot"}, Ops: map[string]*op.Op{}, Logger: zerolog.Nop(),
	}
	for _, fn := range change {
		fn(&o)
	}
	n, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := n.Shutdown(context.Background()); err != nil {
			t.Error(err)
		}
	})
	return n
}

// adopt tells a node that a ring was chosen.
func (n *Node) adopt(r *ring.Ring) error {
	learn := consensus.Request{Kind: consensus.Learn, Ring: r}
	_, err := n.serve(call.Consensus, learn.Encode())
	return err
}

// withAnother returns the ring after n's, with one more member.
func withAnother(t *testing.T, n *Node) *ring.Ring {
	t.Helper()
	r := n.Ring()
	m := n.Self()
	m.ID, m.Name = m.ID+1, "another"
	next, _, err := ring.Build(r, append(slices.Clone(r.Members), m), ring.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return next
}

// A node can join while a member is away. That member may hold data, so partitions move.
func TestANodeJoinsWhileAMemberIsAway(t *testing.T) {
	t.Parallel()
	f := openFleet(t, 3, inMemory)
	f.shut(2)
	o := f.o[2]
	o.Storage.FS, o.Name, o.Gossip, o.RPC = vfs.NewMem(), "n3", "127.0.0.1:0", "127.0.0.1:0"
	n, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = n.Shutdown(context.Background()) })
	select {
	case <-n.Joined():
	case <-time.After(time.Minute):
		t.Fatal("it was not taken in")
	}
	if r := n.Ring(); len(r.Members) != 4 || len(r.Transfers) == 0 {
		t.Errorf("%d members, %d transfers", len(r.Members), len(r.Transfers))
	}
}

// The latest flush holds, in whatever order flushes arrive.
func TestAnEarlierFlushDoesNotReplaceALaterOne(t *testing.T) {
	t.Parallel()
	n := openAlone(t)
	flush := func(at uint64) []byte {
		body := binary.BigEndian.AppendUint64([]byte{0, 0}, at)
		if _, err := n.serve(call.Flush, body); err != nil {
			t.Fatal(err)
		}
		return body[2:]
	}
	later := flush(200 << 16)
	flush(100 << 16)
	b, found, err := n.Storage.Get(nil, key.AppendSystem(nil, keyspace.SpaceFlushed, []byte{0}))
	if err != nil || !found || !slices.Equal(b, later) {
		t.Fatalf("on disk is %x, want %x: %v %v", b, later, found, err)
	}
}
