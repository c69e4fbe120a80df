package node

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"kvstore/cluster/node/load"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc"
	"kvstore/cluster/rpc/call"
	"kvstore/cluster/rpc/wire"
	"kvstore/storage/vfs"
)

// serve has a node serve a call of its own.
func (n *Node) serve(method call.Method, body []byte) ([]byte, error) {
	return n.calls.Ask(context.Background(), n.id.Node, method, body)
}

// mute is a transport over which no node answers.
type mute struct {
	Transport
	up     []ring.NodeID // the connected nodes
	told   sync.Map      // by node: the method it was last called for
	pinged sync.Map      // the nodes that were pinged
}

func (m *mute) Connected(id ring.NodeID) bool { return slices.Contains(m.up, id) }
func (m *mute) Speaks(ring.NodeID) uint16     { return rpc.Newest }
func (m *mute) Flush()                        {}
func (m *mute) Kick(ring.NodeID)              {}
func (m *mute) Ping(id ring.NodeID)           { m.pinged.Store(id, true) }
func (m *mute) Addr() net.Addr                { return &net.TCPAddr{} }
func (m *mute) Send(to ring.NodeID, _ rpc.Class, msg *wire.Message) error {
	m.told.Store(to, msg.Method)
	return call.ErrLost
}

// openUnwatched opens a node of which only the clock runs by itself. It does not measure itself,
// and replays no hints.
func openUnwatched(t *testing.T, o Options) (*Node, *mute) {
	t.Helper()
	others := &mute{}
	n := newNode(o)
	n.rpc = others
	t.Cleanup(func() {
		if err := n.abandon(); err != nil {
			t.Error(err)
		}
	})
	if err := n.open(); err != nil {
		t.Fatal(err)
	}
	n.calls.SetTransport(others)
	n.Members.SetTransport(others, "127.0.0.1:1")
	if err := n.clock.Extend(); err != nil {
		t.Fatal(err)
	}
	n.work.Go((&clockKeeper{dir: n.dir, clock: n.clock, work: n.work, log: n.log, tell: func() {}}).run)
	<-n.Handoff.Counted()
	return n, others
}

// A node that has run late spares the others its pings, but only in a large cluster. In a small one,
// patience would only delay the detection of a failure.
func TestOnlyALargeClusterIsPatient(t *testing.T) {
	t.Parallel()
	for members, wantPing := range map[int]bool{ring.FewMembers: true, ring.FewMembers + 1: false} {
		n, others := openUnwatched(t, aloneOptions(vfs.NewMem()))
		n.wired.open()
		var all []ring.Member
		for i := range members {
			m := n.Self()
			m.ID, m.Name = m.ID+ring.NodeID(i), fmt.Sprint("n", i)
			all = append(all, m)
		}
		r, _, err := ring.Build(nil, all, ring.Options{ClusterID: 1, ClusterName: "kvstore", Partitions: 32, N: 3})
		if err != nil {
			t.Fatal(err)
		}
		n.ring.Store(r)
		n.Load.Measure()
		time.Sleep(load.Interval + 300*time.Millisecond)
		n.Load.Measure()
		n.pingForCall(all[1].ID)
		if _, pinged := others.pinged.Load(all[1].ID); pinged != wantPing {
			t.Errorf("%d members: pinged %v", members, pinged)
		}
	}
}
