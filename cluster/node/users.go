package node

import (
	"context"
	"time"

	"github.com/rs/zerolog"

	"kvstore/cluster/gossip"
	"kvstore/cluster/gossip/memberkey"
	"kvstore/cluster/node/registry"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica/datadir"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
)

// Users is this node's copy of the users of the cluster, and what the node alone keeps about them.
// Calls of Revoked and SaveRevoked must not overlap.
type Users struct {
	*registry.Registry
	dir     datadir.Dir
	log     zerolog.Logger
	revoked string
}

// Revoked returns the last argument of SaveRevoked.
func (u *Users) Revoked() string { return u.revoked }

// SaveRevoked keeps which configured passwords the node has revoked. If that fails, the next start
// revokes them anew.
func (u *Users) SaveRevoked(text string) {
	u.revoked = text
	if err := u.dir.SaveRevoked(text); err != nil {
		u.log.Error().Err(err).Msg("cannot save which passwords are revoked")
	}
}

// openUsers builds the registry of the users.
func (n *Node) openUsers() error {
	saved, err := n.dir.Users()
	if err != nil {
		return err
	}
	n.Users, err = registry.Open(registry.Options{
		What: "users", Self: n.id.Node, Ring: n.ring.Load, Save: n.dir.SaveUsers, Work: n.work, Logger: n.log,
		Connected: n.calls.Connected,
		Outdated:  func() { n.Coordination.RefuseHeld() }, // users who are gone may have sent these writes
		Ask: func(ctx context.Context, to ring.NodeID, body []byte) ([]byte, error) {
			return n.calls.Ask(ctx, to, call.Users, body)
		},
	}, saved)
	n.calls.Handle(call.Users, n.Users.Serve)
	return err
}

// openKey returns the key of the members, or nil if the node needs none.
func (n *Node) openKey() (*memberkey.Key, error) {
	if n.o.Logins == nil {
		return nil, nil
	}
	logins := n.o.Logins(&Users{n.Users, n.dir, n.log, n.dir.Revoked()})
	if n.o.Secrets != nil && len(n.o.Secrets()[0]) > 0 {
		return nil, nil
	}
	saved, err := n.dir.Key()
	members := func() (cluster uint64, members int) {
		if r := n.ring.Load(); r != nil {
			return r.ClusterID, len(r.Members)
		}
		return 0, 0
	}
	return memberkey.Open(memberkey.Options{Logins: logins, Ring: members, Save: n.dir.SaveKey, Logger: n.log}, saved), err
}

// secrets returns Options.Secrets or the key in their place. There is at least one, maybe empty.
func (n *Node) secrets() [][]byte {
	if n.key != nil {
		return n.key.Secrets()
	}
	if n.o.Secrets == nil {
		return [][]byte{nil}
	}
	return n.o.Secrets()
}

// IsClosedToNewNodes reports whether the cluster has a password, but neither a secret nor a key by which it could tell
// a new node from a stranger. Releases before 0.2.0 have founded such clusters.
func (n *Node) IsClosedToNewNodes() bool { return n.key != nil && n.key.Missing() }

// usersWithin bounds AwaitUsers. A node that runs is introduced within milliseconds.
const usersWithin = 2 * time.Second

// AwaitUsers waits until a node that starts has every change of the users that it can get. That holds
// once a majority is introduced, or once every voter is introduced or known to be away.
func (n *Node) AwaitUsers() {
	r, late := n.ring.Load(), time.After(usersWithin)
	for r != nil {
		changed := n.Coordination.ReachChanged()
		heard, voters := r.CountVoters(n.isUsable)
		unknown, _ := r.CountVoters(func(id ring.NodeID) bool { return !n.isUsable(id) && n.Coordination.ReachOf(id) == quorum.Unknown })
		if unknown == 0 || 2*heard > voters {
			return
		}
		select {
		case <-changed:
		case <-late:
			return
		}
	}
}

// prepareToJoin copies the key of the members, the state of an upgrade, the functions, the prefixes, CLIENT PAUSE and
// the users from a member of the cluster that this node is about to join.
func (n *Node) prepareToJoin(ctx context.Context, m gossip.Meta, r *ring.Ring) error {
	if err := n.Members.Gossip().FetchKey(m.Gossip); err != nil {
		return err
	}
	if err := n.learnRelease(ctx, m, r); err != nil {
		return err
	}
	if err := n.copyFunctions(ctx, m); err != nil {
		return err
	}
	if err := n.copyPrefixes(ctx, m); err != nil {
		return err
	}
	n.copyClientPause(ctx, m)
	return n.Users.CopyFrom(func(body []byte) ([]byte, error) {
		return n.calls.AskAt(ctx, m.Name, m.RPC, call.Users, body)
	})
}

// NewRecovery returns what brings the users, the functions and CLIENT PAUSE up to date after a pause of this process.
func (n *Node) NewRecovery() *registry.Recovery {
	return &registry.Recovery{
		Self: n.id.Node, Ring: n.ring.Load, Pauses: n.Coordination.Owner.Pauses, Work: n.work,
		Sources: []registry.Source{n.Users, n.Functions, n.ClientPause},
	}
}
