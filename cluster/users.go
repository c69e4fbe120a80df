package cluster

import (
	"context"
	"time"

	"kvstore/cluster/call"
	"kvstore/cluster/coordinator"
	"kvstore/cluster/membership"
	"kvstore/cluster/registry"
	"kvstore/cluster/ring"
)

// Users is this node's copy of the users of the cluster, and what the node alone keeps about them.
type Users struct {
	*registry.Registry
	n       *Node
	revoked string
}

// Users returns the users. Calls of Revoked and SaveRevoked on the result must not overlap.
func (n *Node) Users() *Users { return &Users{n.users, n, n.dir.Revoked()} }

// Revoked returns the last argument of SaveRevoked.
func (u *Users) Revoked() string { return u.revoked }

// SaveRevoked keeps which configured passwords the node has revoked. If that fails, the next start
// revokes them anew.
func (u *Users) SaveRevoked(text string) {
	u.revoked = text
	if err := u.n.dir.SaveRevoked(text); err != nil {
		u.n.log.Error().Err(err).Msg("cannot save which passwords are revoked")
	}
}

// openUsers builds the registry of the users.
func (n *Node) openUsers() error {
	saved, err := n.dir.Users()
	if err != nil {
		return err
	}
	n.users, err = registry.Open(registry.Options{
		Self: n.id.Node, Ring: n.ring.Load, Save: n.dir.SaveUsers, Work: n.work, Logger: n.log,
		Connected: n.calls.Connected,
		Outdated:  func() { n.coord.RefuseHeld() }, // users who are gone may have sent these writes
		Ask: func(ctx context.Context, to ring.NodeID, body []byte) ([]byte, error) {
			return n.calls.Ask(ctx, to, call.Users, body)
		},
	}, saved)
	n.calls.Handle(call.Users, n.users.Serve)
	return err
}

// usersWithin bounds AwaitUsers. A node that runs is introduced within milliseconds.
const usersWithin = 2 * time.Second

// AwaitUsers waits until a node that starts has every change of the users that it can get. That holds
// once a majority is introduced, or once every member is introduced or known to be away.
func (n *Node) AwaitUsers() {
	r, late := n.ring.Load(), time.After(usersWithin)
	for r != nil {
		changed, heard, unknown := n.coord.ReachChanged(), 0, 0
		for _, m := range r.Members {
			switch {
			case m.ID == n.id.Node || n.reach.Usable(m.ID):
				heard++
			case m.State != ring.Removed && n.coord.ReachOf(m.ID) == coordinator.Unknown:
				unknown++
			}
		}
		if unknown == 0 || 2*heard > len(r.Members) {
			return
		}
		select {
		case <-changed:
		case <-late:
			return
		}
	}
}

// copyUsers copies the users from a member of the cluster that this node is about to join.
func (n *Node) copyUsers(ctx context.Context, m membership.Meta) error {
	return n.users.CopyFrom(func(body []byte) ([]byte, error) {
		return n.calls.AskAt(ctx, m.Name, m.RPC, call.Users, body)
	})
}
