package node

import (
	"context"

	"kvstore/cluster/node/doubling"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
)

// openDoubler connects package doubling to the node.
func (n *Node) openDoubler() {
	n.doubler = doubling.New(doubling.Options{
		Self: n.id.Node, Ring: n.ring.Load, Change: n.Change, Await: n.member.Await,
		Connected: n.calls.Connected, Journals: n.coord.Journals(), Yield: n.leads.Prepare, Work: n.work,
		Ask: func(ctx context.Context, id ring.NodeID, body []byte) ([]byte, error) {
			return n.calls.Ask(ctx, id, call.Journaled, body)
		},
	})
	n.calls.Handle(call.Journaled, n.doubler.Serve)
}

// Double doubles the partitions of a cluster that has q of them, and returns the new ring. No data moves.
func (n *Node) Double(ctx context.Context, q int) (*ring.Ring, error) {
	return n.doubler.Double(ctx, q)
}
