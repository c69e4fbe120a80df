package node

import (
	"context"

	"kvstore/cluster/gossip"
	"kvstore/cluster/node/prefix"
	"kvstore/cluster/node/registry"
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
)

// openPrefixes connects package prefix to the node.
func (n *Node) openPrefixes() error {
	saved, err := n.dir.Prefixes()
	if err != nil {
		return err
	}
	n.prefixes, err = prefix.Open(registry.Options{
		What: "strict prefixes", Self: n.id.Node, Ring: n.ring.Load, Save: n.dir.SavePrefixes, Work: n.work, Logger: n.log,
		Connected: n.calls.Connected, Outdated: func() {}, OwnFirst: true,
		Ask: func(ctx context.Context, to ring.NodeID, body []byte) ([]byte, error) {
			return n.calls.Ask(ctx, to, call.Prefixes, body)
		},
	}, saved, op.StrictKeys{Prefixes: n.o.Replication.StrictPrefixes, All: n.o.Replication.StrictOnly}, n.state.SetStrictKeys)
	if err == nil {
		n.calls.Handle(call.Prefixes, n.prefixes.Serve)
	}
	return err
}

// copyPrefixes copies the entries of all members from one of them, before this node joins. Each of them would
// otherwise send all entries with its greeting.
func (n *Node) copyPrefixes(ctx context.Context, m gossip.Meta) error {
	defer n.prefixes.Refresh()
	return n.prefixes.CopyFrom(func(body []byte) ([]byte, error) {
		return n.calls.AskAt(ctx, m.Name, m.RPC, call.Prefixes, body)
	})
}
