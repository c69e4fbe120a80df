package node

import (
	"context"

	"kvstore/cluster/node/doubling"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
)

// openDoubler connects package doubling to the node.
func (n *Node) openDoubler() {
	n.Doubling = doubling.New(doubling.Options{
		Self: n.id.Node, Ring: n.ring.Load, Change: n.Members.Change, Await: n.Members.Await,
		Connected: n.calls.Connected, Journals: n.coord.Journals(), Yield: n.leads.Prepare, Work: n.work,
		Ask: func(ctx context.Context, id ring.NodeID, body []byte) ([]byte, error) {
			return n.calls.Ask(ctx, id, call.Journaled, body)
		},
	})
	n.calls.Handle(call.Journaled, n.Doubling.Serve)
}
