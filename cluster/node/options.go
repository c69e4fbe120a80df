package node

import (
	"context"
	"crypto/tls"
	"net"
	"net/netip"
	"strings"
	"time"

	"github.com/hashicorp/memberlist"
	"github.com/rs/zerolog"

	"kvstore/cluster/backup/repository"
	"kvstore/cluster/keyspace/evict"
	"kvstore/cluster/node/transition"
	"kvstore/cluster/op"
	"kvstore/cluster/owner/term"
	"kvstore/cluster/replica"
	"kvstore/cluster/replica/datadir"
	"kvstore/cluster/replog"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc"
	"kvstore/cluster/rpc/wire"
	"kvstore/cluster/vclock"
	"kvstore/storage"
)

// Options configure a node. Dir, Gossip, RPC and Ops are required.
type Options struct {
	Dir     string
	Storage storage.Options

	Name, DC, Rack string
	Weight         float64

	ClusterName string
	Gossip      string // address of the membership protocol; several are separated by commas
	RPC         string // address of requests between nodes, or several
	Client      string // address that clients are told to use
	// AnnounceGossip and AnnounceRPC are the addresses that other nodes are told. The default is
	// the first address that the node listens on. Port 0 stands for the port that it listens on.
	AnnounceGossip, AnnounceRPC string
	Join                        []string // gossip addresses of members, or of all nodes that begin a cluster together; empty founds one
	// Lookup returns the addresses of a host name in Join; nil asks the system's resolver.
	Lookup func(ctx context.Context, host string) ([]netip.Addr, error)
	// InitialSize is how many nodes found a new cluster together. It is needed when a name in Join
	// stands for several nodes. The default is the number of addresses in Join, if there are at
	// least two.
	InitialSize int
	// AwaitCommit has this node, when it joins, hold no data until an operator commits the plan.
	AwaitCommit bool
	// KeptOut is how long a node that has yet to join may be refused because of its name, its
	// cluster's name or its secret. After that it ends with member.ErrRefused. 0 means for ever.
	KeptOut time.Duration
	// ListenFirst is how long a node without a ring and without Join listens for the members of a former cluster.
	// If one calls, the start fails with member.ErrExpected. Otherwise the node founds a cluster.
	ListenFirst time.Duration
	// RemoveAfter is how long a member may be dead before it is removed; see package removal. 0 means
	// for ever.
	RemoveAfter time.Duration
	// CompressRacks compresses the packets for other racks, like those for other data centres.
	CompressRacks bool
	// AutoWeight has the node take a smaller part of its share while its disk is low.
	AutoWeight bool
	Partitions int // of a cluster that is founded; of the one that is joined, or 0
	// AutoPartitions has the partitions of a cluster that is founded follow its nodes; see ring.ErrOutgrown.
	// Partitions must be 0 then.
	AutoPartitions bool
	// PreferPrimary makes one node the primary of all partitions that it holds; see ring.Ring.OnePrimary.
	PreferPrimary bool
	Profile       Profile
	// Shared has the configured values of the settings that clients may change for all nodes; see Node.Settings.
	Shared map[string]string
	// Secrets returns the cluster's secrets, at least one. The node uses the first and accepts all
	// of them. See SecretsChanged. nil means that there is no secret.
	Secrets func() [][]byte
	// Logins is called once with the users, before the node talks to others. Without a secret, its
	// result decides which passwords let a node in; see memberkey.Options. nil: nodes need none.
	Logins func(*Users) func() (hashes []string, anybody bool)
	// RejectUnauthenticated reports whether the node refuses all nodes at an address because there is no
	// secret. It must not block. nil refuses no address.
	RejectUnauthenticated func(from net.Addr) bool
	// TLS, if set, encrypts requests between nodes; see rpc.Options.TLS. Gossip is encrypted by
	// Secrets.
	TLS func() *tls.Config

	Replication Replication
	// HintBytes and HintAge bound the hints for each node that is away. The defaults are
	// hints.DefaultMaxBytes and hints.DefaultMaxAge.
	HintBytes int64
	HintAge   time.Duration
	Repair    Repair
	Transfer  Transfer
	Cache     evict.Limit
	// MaxValue is the longest value in bytes that a write may build at this node. The default is
	// op.DefaultMaxValue.
	MaxValue int
	// KeepFlushed is how long the data from before a flush is kept; see package flushed. 0 keeps none.
	KeepFlushed time.Duration
	// OpenBucket returns the store of a repository that is no directory. It may be nil.
	OpenBucket func(location string) (repository.Store, error)
	// Ops are the operations that other nodes may forward to this one, by name.
	Ops map[string]*op.Op

	// Loops, when set, are the event loops of the front end, which then also read the messages of
	// other nodes. They must last until Shutdown has returned, and call EndTurn at the end of their
	// turns.
	Loops rpc.Loops

	// CPUTime, when set, returns the processor time that the process has used. It tells a busy node from an ill one.
	CPUTime func() time.Duration
	// BusyFor, when set, returns for how long one of Loops has worked without sleeping. It tells load from a slow link.
	BusyFor func() time.Duration
	// IdleTime, when set, returns how long the processors of the machine have had no work. With both, background work
	// takes what is free.
	IdleTime func() time.Duration

	// Now, when set, is the node's physical clock.
	Now func() time.Time
	// skewed is Now, when it was set.
	skewed func() time.Time

	Logger  zerolog.Logger
	Testing Testing
}

// Testing has the options that only tests and the simulator set.
type Testing struct {
	// Transport, when set, carries messages instead of TCP.
	Transport func(h rpc.Handler, o rpc.Options) (Transport, error)
	// GossipTransport, when set, carries gossip instead of UDP and TCP.
	GossipTransport memberlist.Transport
	// GossipStretch makes gossip so many times slower; see gossip.Options.
	GossipStretch int
	// BootID, when set, replaces that of the operating system. A new one after a process that did
	// not shut down in order means that writes which were not flushed are lost.
	BootID string
	// NewID, when set, chooses the ID of a node with an empty directory.
	NewID func() ring.NodeID
	// PageCache, with BootID, replaces that of the operating system. It may be nil.
	PageCache datadir.PageCache
	// location is where the directory is on its disk, with BootID.
	location datadir.Location
	// weighEvery, when set, is the time between looks at the disk.
	weighEvery time.Duration
	// OnCovered is coordinator.Options.OnCovered.
	OnCovered func(by, over vclock.Dot)
	// OnEvicted is evict.Options.OnEvicted.
	OnEvicted func(k replica.Key, newest vclock.Dot)
	// OnAbandoned is called when a cache goes on without an absent member.
	OnAbandoned func(ring.NodeID)
	// Stopped, when set, reports whether a signal has stopped the process. A simulation cannot stop
	// the node's timers, so the parts that look at the clock do nothing meanwhile.
	Stopped func() bool
	// LossyTransport says that Transport may lose a message and deliver later ones. Reads do not use
	// Sync then.
	LossyTransport bool
	// Earlier makes the node speak and write only what the previous release does.
	Earlier bool
	// WayBack, when set, replaces release.WayBack.
	WayBack time.Duration
	// Without is a rule of strict keys that the node leaves out.
	Without term.Rule
	// Yield is replica.Options.Yield.
	Yield func()
	// HotReads is how many reads a second make a key hot; 0 is hot.EnterRate.
	HotReads float64
	// GatherFor is coordinator.Options.BatchFor.
	GatherFor time.Duration
	// TrustsPreviews is coordinator.Options.TrustsPreviews.
	TrustsPreviews bool
	// Registers lets a new cluster do without replicated logs, like one whose upgrade is not final.
	Registers bool
	// WrapSwitch, if set, lets a new cluster begin without logs. It may replace the steps of the switch.
	WrapSwitch func(*transition.Logs)
	// LogLimits replace the defaults of the logs.
	LogLimits replog.Limits
}

// Replication says how many copies there are and how many must answer.
//
// N and PerDC count only in a cluster that this node founds. The ring of an existing cluster has
// its own.
type Replication struct {
	N                         int // with PerDC their sum, or 0
	PerDC                     []ring.DCReplicas
	Levels                    op.Levels
	StrictPrefixes            op.Prefixes
	ReadTimeout, WriteTimeout time.Duration
}

// Transport carries messages between nodes; package rpc's is the real one.
type Transport interface {
	SetPeers(peers []rpc.Peer)
	Send(to ring.NodeID, class rpc.Class, m *wire.Message) error
	Flush()
	Call(ctx context.Context, addr string, m *wire.Message) (*wire.Message, error)
	Connected(id ring.NodeID) bool
	Arriving(id ring.NodeID) bool
	Speaks(id ring.NodeID) uint16
	Kick(id ring.NodeID)
	Ping(id ring.NodeID)
	Silent(id ring.NodeID) time.Duration
	Addr() net.Addr
	Close() error
}

// ensureDefaults fills in what is zero.
func (o *Options) ensureDefaults() {
	if o.Name == "" {
		o.Name = "node"
	}
	if o.DC == "" {
		o.DC = "dc1"
	}
	if o.Rack == "" {
		o.Rack = "rack1"
	}
	if o.AnnounceRPC == "" {
		o.AnnounceRPC, _, _ = strings.Cut(o.RPC, ",")
	}
	if o.AnnounceGossip == "" {
		o.AnnounceGossip, _, _ = strings.Cut(o.Gossip, ",")
	}
	if o.Weight == 0 {
		o.Weight = 1
	}
	if o.ClusterName == "" {
		o.ClusterName = "kvstore"
	}
	o.Profile.ensureDefaults()
	r := &o.Replication
	if r.N == 0 {
		for _, dc := range r.PerDC {
			r.N += dc.N
		}
	}
	if r.N == 0 {
		r.N = ring.DefaultN
	}
	r.Levels = r.Levels.Or(op.Levels{R: op.Quorum, W: op.Quorum, Mode: op.Sloppy})
	if r.ReadTimeout == 0 {
		r.ReadTimeout = 500 * time.Millisecond
	}
	if r.WriteTimeout == 0 {
		r.WriteTimeout = time.Second
	}
	if o.skewed = o.Now; o.Now == nil {
		o.Now = time.Now
	}
}
