package node

import (
	"context"
	"net"
	"testing"

	"kvstore/cluster/ring"
	"kvstore/cluster/rpc"
	"kvstore/cluster/wire"
)

// Programs of 0.1.0 and 0.2.0 use these names. tests/api compares with the last release only, which lacks them.
var _, _, _ = (*Users).InUse, (*Node).Users, (*Node).StrictKeys

type transport020 interface {
	SetPeers(peers []rpc.Peer)
	Send(to ring.NodeID, class rpc.Class, m *wire.Message) error
	Flush()
	Call(ctx context.Context, addr string, m *wire.Message) (*wire.Message, error)
	Connected(id ring.NodeID) bool
	Arriving(id ring.NodeID) bool
	Speaks(id ring.NodeID) uint16
	Kick(id ring.NodeID)
	Addr() net.Addr
	Close() error
}

func TestTransportThatIsNoPingerPingsAlways(t *testing.T) {
	t.Parallel()
	var pingsAlways func() bool
	n := openAlone(t)
	m := openBeside(t, n, func(o *Options) {
		o.Transport = func(_ rpc.Handler, o rpc.Options) (Transport, error) {
			pingsAlways = o.PingsAlways
			inner, err := rpc.New(o)
			return struct{ transport020 }{inner}, err
		}
	})
	if !pingsAlways() || n.pingsAlways() {
		t.Errorf("pings all the time: without Ping %v, with it %v", pingsAlways(), n.pingsAlways())
	}
	m.ping(n.id.Node)
	soon(t, "the silence to count from the last sign of life", func() bool { return m.unanswered(n.id.Node) > 0 })
}
