package node

import (
	"context"

	"kvstore/cluster/gossip"
	"kvstore/cluster/node/prefix"
	"kvstore/cluster/node/registry"
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
	"kvstore/config/profile"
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
	}, saved, n.ownStrictKeys, n.Coordination.SetStrictKeys)
	if err == nil {
		n.calls.Handle(call.Prefixes, n.prefixes.Serve)
	}
	return err
}

// followStrictKeys brings the strict keys and the elections up to date with the ring.
func (n *Node) followStrictKeys() {
	n.prefixes.Refresh()
	n.Coordination.ReviewElections()
}

// ownStrictKeys returns what this node tells the others in a ring, which may be nil. A ring that was founded or upgraded
// with a strict profile needs no such word, because all members have gone by that profile from their start.
func (n *Node) ownStrictKeys(r *ring.Ring) op.StrictKeys {
	keys := op.StrictKeys{Prefixes: n.o.Replication.StrictPrefixes}
	switch {
	case r == nil:
	case r.Profile == profile.None: // as in 0.9.0, one member makes all writes strict
		keys.All = n.o.Profile.Own.IsStrict() && n.o.Replication.Levels.Mode == op.Strict
	default:
		keys.All = r.Profile == profile.MovedToRedis
	}
	return keys
}

// copyPrefixes copies the entries of all members from one of them, before this node joins. Each of them would
// otherwise send all entries with its greeting.
func (n *Node) copyPrefixes(ctx context.Context, m gossip.Meta) error {
	defer n.prefixes.Refresh()
	return n.prefixes.CopyFrom(func(body []byte) ([]byte, error) {
		return n.calls.AskAt(ctx, m.Name, m.RPC, call.Prefixes, body)
	})
}
