package node

import (
	"context"

	"kvstore/cluster/gossip"
	"kvstore/cluster/node/clientpause"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
)

// openClientPause connects package clientpause to the node.
func (n *Node) openClientPause() {
	n.ClientPause = clientpause.New(clientpause.Options{
		Self: n.id.Node, Now: n.o.Now, Connected: n.calls.Connected, Missed: func() { n.Coordination.RefuseHeld() },
		Ask: func(ctx context.Context, id ring.NodeID) ([]byte, error) {
			return n.calls.Ask(ctx, id, call.ClientPause, nil)
		},
		Tell: func(state []byte) { n.work.TryGo(func() { n.tellClientPause(state) }) },
	})
	n.calls.Handle(call.ClientPause, n.ClientPause.Serve)
}

// tellClientPause sends a state to all members.
func (n *Node) tellClientPause(state []byte) {
	if r := n.ring.Load(); r != nil {
		ids := make([]ring.NodeID, len(r.Members))
		for i := range ids {
			ids[i] = r.Members[i].ID
		}
		n.calls.TellAll(ids, call.ClientPause, state)
	}
}

// copyClientPause asks a member for the pause, before this node joins. An error does not stop the join, because each
// greeting asks again.
func (n *Node) copyClientPause(ctx context.Context, m gossip.Meta) {
	if state, err := n.calls.AskAt(ctx, m.Name, m.RPC, call.ClientPause, nil); err == nil {
		_ = n.ClientPause.Merge(state)
	}
}
