package node

import (
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/gossip"
	"kvstore/cluster/node/load"
	"kvstore/cluster/quorum"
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
	Pinger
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
	n.member.SetTransport(others, "127.0.0.1:1")
	if err := n.clock.Extend(); err != nil {
		t.Fatal(err)
	}
	n.work.Go((&clockKeeper{dir: n.dir, clock: n.clock, work: n.work, log: n.log, tell: func() {}}).run)
	<-n.handoff.Counted()
	return n, others
}

// A node that says that it is strained is suspect for a while. Other nodes may have taken writes
// in its place, so both are compared soon, although no connection was lost.
func TestAStrainedNodeIsSuspect(t *testing.T) {
	t.Parallel()
	n := openAlone(t)
	m := openBeside(t, n)
	soon(t, "it to be used and level", func() bool { return n.state.ReachOf(m.id.Node) == quorum.Up && n.Unsettled() == 0 })
	if _, err := n.serve(call.Strained, binary.BigEndian.AppendUint64(nil, uint64(m.id.Node))); err != nil {
		t.Fatal(err)
	}
	if s := n.State(m.id.Node); s != gossip.Suspect.String() {
		t.Errorf("it is %s", s)
	}
	if n.Unsettled() == 0 {
		t.Error("nothing may have been written in its place")
	}
	soon(t, "it to be alive again", func() bool { return n.State(m.id.Node) == gossip.Alive.String() })
	soon(t, "what both hold to be compared", func() bool { return n.Unsettled() == 0 })
	if _, err := n.serve(call.Strained, []byte{1}); err == nil {
		t.Error("a malformed body is taken")
	}
}

// A node compares everything that it holds once it is not strained any more, also when it is
// alone.
func TestANodeComparesItsCopiesAfterItWasStrained(t *testing.T) {
	t.Parallel()
	for name, stepBack := range map[string]func(*nodestate.Node, bool){
		"strained": (*nodestate.Node).SetStrained, "slow disk": (*nodestate.Node).SetSlowDisk,
	} {
		n := openAlone(t)
		soon(t, name+": it to be level", func() bool { return n.Unsettled() == 0 })
		stepBack(n.state, true) // which watch finds to be over
		if n.Unsettled() != n.Ring().Q {
			t.Errorf("%s: %d partitions are unsettled", name, n.Unsettled())
		}
		soon(t, name+": all to be compared", func() bool { return n.Unsettled() == 0 })
	}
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
		n.load.Measure()
		time.Sleep(load.Interval + 300*time.Millisecond)
		n.load.Measure()
		n.pingForCall(all[1].ID)
		if _, pinged := others.pinged.Load(all[1].ID); pinged != wantPing {
			t.Errorf("%d members: pinged %v", members, pinged)
		}
	}
}
