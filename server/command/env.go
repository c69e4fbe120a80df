package command

import (
	"context"
	"time"

	"kvstore/cluster/keyspace/evict"
	"kvstore/cluster/node/clientpause"
	"kvstore/cluster/op"
	"kvstore/server/acl"
	"kvstore/server/dumpfile"
	"kvstore/server/lua"
	"kvstore/server/push"
	"kvstore/server/spool"
)

// Env is the environment that all commands of a node share.
type Env struct {
	Table     *Table
	Requests  Requests
	Keys      Keys
	Topology  Topology
	Readiness Readiness
	Config    Config
	Shared    SharedSettings // may be nil without ClusterScope
	Clients   Clients
	Waits     func() []Wait // may be nil
	Broker    *push.Broker
	Stats     *Stats
	Cache     *evict.Evictor // may be nil
	Rates     *KeyRates      // may be nil
	Slow      *SlowLog
	Encodings *Encodings
	Scripts   *lua.Engine
	Spool     *spool.Dir      // for results that are too large for memory; nil refuses them
	Dump      *dumpfile.File  // nil refuses SAVE
	Shutdown  func(save bool) // starts a graceful shutdown and returns immediately
	SyncLog   func() error    // waits until the disk has all writes of this node
	Erasure   Erasure         // nil refuses BGREWRITEAOF
	Info      Info
	Users     *acl.Users
	// Passwords returns the configured passwords of the default user.
	// Callers must not modify the slice.
	Passwords func() []string

	// Databases is the setting server.databases; 0 means 16.
	Databases int
	// Single reports that all clients see a standalone Redis.
	Single bool
	// ClusterScope reports that server.scope is cluster.
	ClusterScope bool
	// ClusterPause is the CLIENT PAUSE that covers all nodes. Clients has the one of this node alone.
	ClusterPause *clientpause.Keeper
	// Redirects reports that the node replies MOVED for keys of other nodes; see Ctx.slots.
	Redirects bool
	// Memory returns what the memory budget is used for; may be nil.
	Memory func() MemoryUses
	// Repair returns the lines of INFO's section repair, like Storage.
	Repair func() [][2]string
	// Transfer returns the lines of INFO's section transfer, like Storage.
	Transfer func() [][2]string
	// Storage returns the lines of INFO's section storage as pairs of name and value. It must not
	// block. nil means no lines.
	Storage func() [][2]string

	// OnFlush is told who has sent FLUSHDB or FLUSHALL, before it runs. It must not block, and may be nil.
	OnFlush func(command string, db uint8, user, addr string)
	// OnClusterRefusal is told that a client has asked a node which appears as a single Redis about its cluster. It
	// must not block, and may be nil.
	OnClusterRefusal func()
	// UsersFile is nil if the node has none.
	UsersFile UsersFile
}

// Info describes the node. It does not change while the node runs.
type Info struct {
	Version    string // version of kvstore
	RunID      string // 40 hexadecimal digits, new at each start
	Started    time.Time
	Port       int // of the listener for clients
	Executable string
	ConfigFile string
	Dir        string // the data directory
	// SystemMemory is the memory of the machine, or the limit of the container.
	SystemMemory int64
	IsSupervised bool // by systemd
}

// Config is the running configuration, as seen by CONFIG GET and CONFIG SET.
type Config interface {
	// Get returns the settings whose names match a glob pattern, with their values.
	Get(pattern string) [][2]string
	// Set changes settings of the running node: all of them, or none after an error. The error is
	// meant for the client, and at is the index of the rejected change.
	Set(changes [][2]string) (at int, err error)
	// Translate returns the changes that a directive of redis.conf means; see config.Live.Translate.
	Translate(name, value string) (changes [][2]string, err error)
}

// Requests runs requests on keys.
type Requests interface {
	// Submit starts a request and never blocks; see op.Request.
	Submit(r *op.Request)
	// EndTurn commits the writes of a turn and sends its messages to other nodes.
	EndTurn()
	// Do runs a request, waits for it and its commit, and returns the request's Err. It ignores
	// Done.
	Do(ctx context.Context, r *op.Request) error
	Replication() (n int, l op.Levels) // as configured
}

// Readiness tells whether clients should use the node. No method blocks.
type Readiness interface {
	// HasRing reports whether the node has joined a cluster.
	HasRing() bool
	// IsLeaving reports whether the node is about to stop, and wants no new clients.
	IsLeaving() bool
	// Serves returns why the node cannot serve the clients that it has, and TakesClients why no more should come.
	Serves() error
	TakesClients() error
	// CutOff returns why clients should go to other nodes.
	CutOff() error
	// WriteError returns why the disk takes no writes.
	WriteError() error
	// MissingVotes explains why strict requests fail, or returns "".
	MissingVotes() string
}
