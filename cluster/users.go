package cluster

import (
	"context"
	"errors"

	"kvstore/cluster/call"
	"kvstore/cluster/membership"
	"kvstore/cluster/registry"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc"
)

// Users returns this node's copy of the users of the cluster.
func (n *Node) Users() *registry.Registry { return n.users }

// openUsers builds the registry of the users.
func (n *Node) openUsers() error {
	saved, err := n.dir.Users()
	if err != nil {
		return err
	}
	n.users, err = registry.Open(registry.Options{
		Self: n.id.Node, Ring: n.ring.Load, Save: n.dir.SaveUsers, Work: n.work, Logger: n.log,
		Speaks: func(id ring.NodeID) uint16 {
			if !n.calls.Connected(id) {
				return 0
			}
			return n.calls.Speaks(id)
		},
		Ask: func(ctx context.Context, to ring.NodeID, body []byte) ([]byte, error) {
			return n.calls.Ask(ctx, to, call.Users, body)
		},
	}, saved)
	n.calls.Handle(call.Users, n.users.Serve)
	return err
}

// copyUsers copies the users from a member of the cluster that this node is about to join.
func (n *Node) copyUsers(ctx context.Context, m membership.Meta) error {
	err := n.users.CopyFrom(func(body []byte) ([]byte, error) {
		return n.calls.AskAt(rpc.Requiring(ctx, registry.Since), m.Name, m.RPC, call.Users, body)
	})
	if errors.Is(err, errors.ErrUnsupported) {
		return nil // a cluster with a member of an older release has no users
	}
	return err
}

// oldestForUsers is part of rpc.Options.Oldest. A node of an older release would give everybody
// access to all keys, so a cluster with users does not let it connect.
func (n *Node) oldestForUsers() uint16 {
	if n.users.InUse() {
		return registry.Since
	}
	return rpc.Oldest
}
