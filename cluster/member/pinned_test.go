package member

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"testing"

	"kvstore/cluster/ring"
	"kvstore/cluster/ring/forming"
	"kvstore/cluster/rpc"
	"kvstore/cluster/rpc/call"
	"kvstore/cluster/rpc/wire"
	"kvstore/config/profile"
	"kvstore/storage/key"
	"kvstore/storage/vfs"
	"kvstore/tests/pinned"
)

func TestPinnedSystemRecords(t *testing.T) {
	t.Parallel()
	p, n := pinned.Open(t), openOn(t, vfs.NewMem())
	n.View.Store(&ring.Ring{ClusterID: 3})
	n.rollback.heard[4] = trace{run: 7, at: 8}
	n.rollback.save(4)
	n.fence.save(4, rpc.Life{Incarnation: 9, Since: 10})
	must(t, n.Store.Scan(key.AppendSystem(nil, 0x47, nil), key.AppendSystem(nil, 0x4a, nil), func(k, value []byte) bool {
		p.Check(fmt.Sprintf("%x", k), value)
		return true
	}))
}

// Other nodes match these texts.
func TestPinned020Texts(t *testing.T) {
	p := pinned.Open(t)
	p.Check("holds data", []byte(errHoldsData.Error()))
	p.Check("removed automatically", []byte(ring.AutoRemoved))
}

// ownFounder is a transport by which a founder answers its own call.
type ownFounder struct {
	call.Transport
	founder         *founder
	request, answer []byte
}

func (o *ownFounder) Call(ctx context.Context, _ string, m *wire.Message) (_ *wire.Message, err error) {
	o.request = slices.Clone(m.Body)
	o.answer, err = o.founder.serve(ctx, 0, m.Body)
	return &wire.Message{Status: wire.OK, Body: o.answer}, err
}

// The answer ends with the gossip.Meta of its node, which is also the body of a request to join.
func TestPinned090Founding(t *testing.T) {
	t.Parallel()
	p, n := pinned.Open(t), openOn(t, vfs.NewMem())
	wired := &ownFounder{founder: n.founder}
	n.Calls.SetTransport(wired)
	n.founder.founders = []ring.NodeID{7, n.ID.Node}
	self := n.founder.meta()
	_, got, err := n.founder.ask(t.Context(), self, n.founder.founders, forming.Request{Cluster: 3, Founder: 7, Void: []uint64{4}})
	if err != nil || got != self {
		t.Fatalf("the answer describes %+v, want %+v; %v", got, self, err)
	}
	p.Check("request", wired.request)
	p.Check("answer", bytes.Replace(wired.answer, append([]byte{byte(len(self.RPC))}, self.RPC...), []byte("any port"), 1))
}

func TestPinned0100Founding(t *testing.T) {
	t.Parallel()
	n := openOn(t, vfs.NewMem())
	wired := &ownFounder{founder: n.founder}
	n.Calls.SetTransport(wired)
	n.founder.founders, n.founder.o.Ring.Profile = []ring.NodeID{7, n.ID.Node}, profile.RedisCluster
	_, _, err := n.founder.ask(t.Context(), n.founder.meta(), n.founder.founders, forming.Request{Cluster: 3, Founder: 7})
	must(t, err)
	pinned.Open(t).Check("request with a profile", wired.request)
}
