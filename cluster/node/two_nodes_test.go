package node

import (
	"context"
	"encoding/binary"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"kvstore/cluster/gossip"
	"kvstore/cluster/keyspace"
	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage"
	"kvstore/storage/key"
	"kvstore/storage/vfs"
)

// openBeside starts a node that joins another one's cluster, and waits until both
// are in one ring and connected.
func openBeside(t *testing.T, n *Node, change ...func(*Options)) *Node {
	t.Helper()
	o := Options{
		Dir: "data", Storage: storage.Options{FS: vfs.NewMem(), Logger: zerolog.Nop()}, Name: "beside",
		Gossip: "127.0.0.1:0", RPC: "127.0.0.1:0", Client: "127.0.0.1:2", Join: []string{n.Members.Gossip().Self().Gossip},
		Testing: Testing{BootID: "boot"}, Ops: map[string]*op.Op{}, Logger: zerolog.Nop(),
	}
	for _, fn := range change {
		fn(&o)
	}
	m, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := m.Shutdown(context.Background()); err != nil {
			t.Error(err)
		}
	})
	soon(t, "both to be connected", func() bool {
		return m.ring.Epoch() != 0 && m.ring.Epoch() == n.ring.Epoch() && n.rpc.Connected(m.id.Node) && m.rpc.Connected(n.id.Node)
	})
	return m
}

// soon polls for facts that no event reports.
func soon(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(3 * time.Minute); !ok(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("waited in vain for %s", what)
		}
	}
}

// A node whose messages are of a newer ring is asked for it, without gossip.
func TestANewerRingIsFetched(t *testing.T) {
	t.Parallel()
	n := openAlone(t)
	m := openBeside(t, n)
	soon(t, "gossip to rest", func() bool { return n.Members.Gossip().Self().Epoch == n.ring.Epoch() })
	next := withAnother(t, n)
	n.ring.Store(next)
	m.Members.NewerRing(n.id.Node, next.Epoch)
	soon(t, "the newer ring", func() bool { return m.ring.Epoch() == next.Epoch })
}

// A node that missed a flush hears of it when it is connected again, and stores it.
func TestAMissedFlushIsCaughtUp(t *testing.T) {
	t.Parallel()
	n := openAlone(t)
	m := openBeside(t, n)
	at, err := n.clock.Now()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := n.serve(call.Flush, binary.BigEndian.AppendUint64([]byte{3, 5}, uint64(at))); err != nil {
		t.Fatal(err)
	}
	earlier := at - 1
	if _, err := m.serve(call.Flush, binary.BigEndian.AppendUint64([]byte{2, 3}, uint64(earlier))); err != nil {
		t.Fatal(err)
	}
	events{m}.PeerUp(n.id.Node)
	events{n}.PeerUp(m.id.Node)
	for _, c := range []struct {
		db   uint8
		want hlc.Timestamp
	}{{0, 0}, {2, earlier}, {3, at}, {4, at}, {5, at}, {6, 0}} {
		for _, node := range []*Node{n, m} {
			soon(t, "the later horizon", func() bool { return node.Replica.Horizon(c.db) == c.want })
			if c.want == 0 {
				continue
			}
			b, _, err := node.Storage.Get(nil, key.AppendSystem(nil, keyspace.SpaceFlushed, []byte{c.db}))
			if err != nil || len(b) != 8 || hlc.Timestamp(binary.BigEndian.Uint64(b)) != c.want {
				t.Errorf("database %d on disk: %x, %v", c.db, b, err)
			}
		}
	}
	if m.clock.Last() < at {
		t.Error("a write could come before the flush")
	}
}

// A node that leaves in order is dead to the others at once, although it still answers, until it
// is back.
func TestALeavingNodeIsDeadAtOnce(t *testing.T) {
	t.Parallel()
	n := openAlone(t)
	m := openBeside(t, n)
	id := m.id.Node
	soon(t, "it to be alive", func() bool { return n.reach.State(id) == gossip.Alive })
	soon(t, "it to be dead", func() bool {
		m.part(t.Context()) // it waits half a second for each to hear of it
		return n.reach.State(id) == gossip.Dead
	})
	n.reach.Answered(id, time.Millisecond)
	n.reach.Observe(id, gossip.GossipAlive)
	if got := n.reach.State(id); got != gossip.Dead || !n.rpc.Connected(id) {
		t.Fatalf("after an answer it is %v", got)
	}
}

// A node that may be owed hints is avoided only until a count finds none.
func TestANodeWithoutHintsIsUsedAgain(t *testing.T) {
	t.Parallel()
	n := openAlone(t)
	m := openBeside(t, n)
	used := func() bool { return n.Coordination.ReachOf(m.id.Node) == quorum.Up }
	soon(t, "it to be used", used)
	n.Handoff.Hints().Undo(m.id.Node)
	n.reach.Update(m.id.Node)
	soon(t, "it to be used again", used)
}

// A node that holds nothing may have missed all writes, so a new ring settles no partition.
func TestANewRingSettlesNothing(t *testing.T) {
	t.Parallel()
	n := openAlone(t)
	m := openBeside(t, n)
	soon(t, "them to be used and level", func() bool { return n.Coordination.ReachOf(m.id.Node) == quorum.Up && n.Coordination.Unsettled() == 0 })
	n.Coordination.SetReach(m.id.Node, quorum.Down)
	n.Coordination.SetReach(m.id.Node, quorum.Up)
	next, err := ring.Renew(n.Ring())
	if err != nil {
		t.Fatal(err)
	}
	if err := n.adopt(next); err != nil {
		t.Fatal(err)
	}
	if got := n.Coordination.Unsettled(); got != next.Q {
		t.Errorf("%d of %d partitions are unsettled", got, next.Q)
	}
}
