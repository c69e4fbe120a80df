package member

import (
	"context"
	"net"
	"time"

	"github.com/rs/zerolog"

	"kvstore/cluster/gossip"
	"kvstore/cluster/gossip/memberkey"
	"kvstore/cluster/gossip/reach"
	"kvstore/cluster/internal/work"
	"kvstore/cluster/replica"
	"kvstore/cluster/replica/datadir"
	"kvstore/cluster/replica/engine"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc"
	"kvstore/cluster/rpc/call"
	"kvstore/cluster/vclock/hlc"
	"kvstore/config/profile"
)

// Options configure a Member. node.Options explains the settings.
type Options struct {
	Self   gossip.Meta    // the node's name, place, weight and addresses
	Ring   ring.Options   // of a cluster that the node founds
	Gossip gossip.Options // how gossip reaches the network; StartGossip adds the rest

	Join        []string
	InitialSize int
	AwaitCommit bool
	KeptOut     time.Duration
	ListenFirst time.Duration
	// Prepare gets from a member what the node needs before it joins that member's ring.
	Prepare func(context.Context, gossip.Meta, *ring.Ring) error
	// AdmitProfile comes before the node founds or enters a ring with a profile. Its error ends the node.
	AdmitProfile func(profile.Profile) error
	// Founding comes before the first ring of a cluster that this node founds.
	Founding func() error
	// CatchUp comes before a member of a ring gets its vote. It gives the members what a majority has stored.
	CatchUp func(*ring.Ring) error
	// Grow doubles the partitions until there are q; see ring.Outgrown.
	Grow func(ctx context.Context, q int) error

	Key       *memberkey.Key           // nil with a secret
	Secrets   func() [][]byte          // at least one, maybe empty
	Unsecured func(from net.Addr) bool // cluster.Options.RejectUnauthenticated

	Dir     datadir.Dir
	ID      *datadir.Identity // does not change after Open
	View    *View
	Began   time.Time // when the process was started
	Now     func() time.Time
	Clock   *hlc.Clock
	Store   engine.Store
	Replica *replica.Replica
	Calls   *call.Calls
	Reach   *reach.Monitor
	Work    *work.Group
	Logger  zerolog.Logger
}

// Found is what a start finds in the directory.
type Found struct {
	Ring     *ring.Ring    // nil if the directory has none
	Reserved hlc.Timestamp // up to which the clock may have issued timestamps
	Filled   bool          // the directory is new, or the other replicas fill it
}

// Data is the data of the node, as it follows the ring. before is nil for the node's first ring.
type Data interface {
	// Appoint marks the copies that must be filled before they answer reads by r. r is not stored yet.
	Appoint(before, r *ring.Ring) error
	// Follow has requests go by r, and stores r in the View.
	Follow(before, r *ring.Ring) error
	// Move begins to fill and move what a new ring asks for.
	Move()
	// Abandon has the next process fill all copies.
	Abandon() error
	// IsDispensable reports whether other nodes have everything that this one holds by r.
	IsDispensable(r *ring.Ring) bool
}

// Transport is the connections with other nodes; see package rpc.
type Transport interface {
	SetPeers(peers []rpc.Peer)
	Connected(id ring.NodeID) bool
	Kick(id ring.NodeID)
}
