package node

import (
	"context"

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
		Connected: n.calls.Connected, Outdated: func() {},
		Ask: func(ctx context.Context, to ring.NodeID, body []byte) ([]byte, error) {
			return n.calls.Ask(ctx, to, call.Prefixes, body)
		},
	}, saved, op.StrictKeys{Prefixes: n.o.Replication.StrictPrefixes, All: n.o.Replication.StrictOnly}, n.state.SetStrictKeys)
	if err == nil {
		n.calls.Handle(call.Prefixes, n.prefixes.Serve)
	}
	return err
}

// exchangePrefixes puts the prefixes into force that a member knows which has connected.
func (n *Node) exchangePrefixes(id ring.NodeID) error {
	if !n.calls.Connected(id) {
		return nil
	}
	defer n.prefixes.Refresh()
	return n.prefixes.Exchange(id)
}
