package cluster

import (
	"context"

	"kvstore/cluster/call"
	"kvstore/cluster/membership"
	"kvstore/cluster/registry"
	"kvstore/cluster/ring"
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
		Connected: n.calls.Connected,
		Ask: func(ctx context.Context, to ring.NodeID, body []byte) ([]byte, error) {
			return n.calls.Ask(ctx, to, call.Users, body)
		},
	}, saved)
	n.calls.Handle(call.Users, n.users.Serve)
	return err
}

// copyUsers copies the users from a member of the cluster that this node is about to join.
func (n *Node) copyUsers(ctx context.Context, m membership.Meta) error {
	return n.users.CopyFrom(func(body []byte) ([]byte, error) {
		return n.calls.AskAt(ctx, m.Name, m.RPC, call.Users, body)
	})
}
