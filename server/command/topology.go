package command

import (
	"context"

	"kvstore/cluster/keyspace"
	"kvstore/cluster/node"
	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
)

// Topology is the part of Cluster that covers whole databases, the ring and the nodes.
type Topology interface {
	Snapshots
	// Scan returns a page of live keys in token order. It blocks.
	Scan(ctx context.Context, q keyspace.Query) (keyspace.Page, error)
	// RandomKey returns a random live key in the scope of q, or nil if there is none.
	RandomKey(ctx context.Context, q keyspace.Query) ([]byte, error)
	// Count counts the keys in the scope of q.
	Count(ctx context.Context, q keyspace.Query) (replica.Keys, error)
	// CountAll is Count for each database.
	CountAll(ctx context.Context, q keyspace.Query) ([]replica.Keys, error)
	// EstimateKeys is CountAll from what this node knows at once.
	EstimateKeys(q keyspace.Query) []replica.Keys
	// Expired returns the number of keys that have expired on this node since it started.
	Expired() int64
	// FlushDB deletes all keys of a database, or of all databases if db is negative.
	FlushDB(ctx context.Context, db int) error
	KeyInfo(ctx context.Context, db uint8, key []byte) (node.KeyInfo, error)

	// AllSpeak reports whether the cluster may use a version of the protocol between nodes.
	AllSpeak(protocol uint16) bool

	Ring() *ring.Ring
	Self() ring.Member
	Nodes() []node.NodeStatus
	// Ranked returns the replicas of a partition in the order for clients; see node.Node.Ranked.
	Ranked(r *ring.Ring, p ring.Partition) []uint16
	Ready() error // nil if the node is in a ring and serves requests
	SetReplication(l op.Levels)
	Replication() (n int, l op.Levels) // as configured
}
