package node

import (
	"cmp"
	"context"
	"sync"

	"kvstore/cluster/gossip"
	"kvstore/cluster/node/registry"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
)

func (n *Node) openFunctions() error {
	saved, err := n.dir.Functions()
	if err != nil {
		return err
	}
	n.Functions, err = registry.Open(registry.Options{
		What: "libraries of functions", Self: n.id.Node, Ring: n.ring.Load, Save: n.dir.SaveFunctions, Work: n.work, Logger: n.log,
		Connected: n.calls.Connected, Outdated: func() {},
		Ask: func(ctx context.Context, to ring.NodeID, body []byte) ([]byte, error) {
			return n.calls.Ask(ctx, to, call.Functions, body)
		},
	}, saved)
	n.calls.Handle(call.Functions, n.Functions.Serve)
	return err
}

// spreadRegistries gives all members that answer the users, settings and functions of a majority.
func (n *Node) spreadRegistries(r *ring.Ring) error {
	registries := []*registry.Registry{n.Users, n.Settings.Registry, n.Functions}
	errs := make([]error, len(registries))
	var spreading sync.WaitGroup
	for i, one := range registries {
		spreading.Go(func() { errs[i] = one.Spread(r) })
	}
	spreading.Wait()
	return cmp.Or(errs...)
}

// copyFunctions copies the libraries from a member of the cluster that this node is about to join.
func (n *Node) copyFunctions(ctx context.Context, m gossip.Meta) error {
	return n.Functions.CopyFrom(func(body []byte) ([]byte, error) {
		return n.calls.AskAt(ctx, m.Name, m.RPC, call.Functions, body)
	})
}
