package command

import (
	"context"

	"kvstore/cluster/keyspace"
	"kvstore/cluster/node/status"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
)

// Keys covers whole databases; see package keyspace.
type Keys interface {
	// Scan returns a page of live keys in token order. It blocks.
	Scan(ctx context.Context, q keyspace.Query) (keyspace.Page, error)
	// RandomKey returns a random live key in the scope of q, or nil if there is none.
	RandomKey(ctx context.Context, q keyspace.Query) ([]byte, error)
	// Count counts the keys in the scope of q.
	Count(ctx context.Context, q keyspace.Query) (replica.Keys, error)
	// CountAll is Count for each database.
	CountAll(ctx context.Context, q keyspace.Query) ([]replica.Keys, error)
	// Estimate is CountAll from what this node knows at once.
	Estimate(q keyspace.Query) []replica.Keys
	// Expired returns the number of keys that have expired on this node since it started.
	Expired() int64
	// Flush deletes all keys of a database, or of all databases if db is negative.
	Flush(ctx context.Context, db int) error
	// Snapshot returns the strict databases at one moment. It delays writes only for that moment.
	Snapshot(ctx context.Context) (*keyspace.Snapshot, error)
	// Pause is Snapshot, but keeps writes waiting until the snapshot is closed.
	Pause(ctx context.Context) (*keyspace.Snapshot, error)
	// HasOneLog reports whether one replicated log has all keys of a database, and Moment is the Snapshot of a transaction then.
	HasOneLog(db uint8) bool
	Moment(ctx context.Context) (*keyspace.Snapshot, error)
}

// Topology covers the ring and its members.
type Topology interface {
	Ring() *ring.Ring
	Self() ring.Member
	Nodes() []status.Member
	KeyInfo(ctx context.Context, db uint8, key []byte) (status.Key, error)
	// Ranked returns the replicas of a partition, as indexes of r.Members, in the order for clients.
	Ranked(r *ring.Ring, p ring.Partition) []uint16
	// AllowsProtocol reports whether the cluster may use a version of the protocol between nodes.
	AllowsProtocol(protocol uint16) bool
	Ready() error // nil if the node is in a ring and serves requests
}
