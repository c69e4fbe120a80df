package node

import (
	"kvstore/cluster/flush"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc"
	"kvstore/cluster/rpc/wire"
)

// callTransport is the transport as calls use it.
type callTransport struct {
	Transport
	n *Node
}

// Send implements call.Transport.
func (t callTransport) Send(to ring.NodeID, class rpc.Class, m *wire.Message) error {
	return t.n.send(to, class, m)
}

// send gives a message the position in the log for which it waits, and sends it; see package flush.
func (n *Node) send(to ring.NodeID, class rpc.Class, m *wire.Message) error {
	f, asked := n.commits.flusher, m.Needs
	if f.IsAlways() && !n.maySendUnflushed() {
		f.HoldMessages()
	}
	needs, urgency := f.Floor(), flush.Urgent
	if m.Vouches() {
		own := f.Resolve(asked)
		if m.Flags&wire.Later != 0 && f.Has(needs) {
			urgency = flush.Lazy
		}
		needs = max(needs, own)
	}
	isDue := !f.Has(needs) // before the sending, because a flush that nothing has asked for releases no message
	m.Needs = needs
	err := n.rpc.Send(to, class, m)
	if m.Needs = asked; isDue && err == nil {
		f.Want(needs, urgency)
	}
	return err
}

// maySendUnflushed reports whether requests may leave before the disk has what they tell. The only replica of a
// partition reports its writes before their flush.
func (n *Node) maySendUnflushed() bool {
	return n.Coordination.AfterQuorum() == flush.None
}
