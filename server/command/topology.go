package command

import (
	"context"

	"kvstore/cluster"
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
)

// Topology is the part of Cluster that covers whole databases, the ring and the nodes.
type Topology interface {
	Snapshots
	// Scan returns a page of live keys in token order. It blocks.
	Scan(ctx context.Context, q ScanQuery) (ScanPage, error)
	// RandomKey returns a random live key in the scope of q, or nil if there is none.
	RandomKey(ctx context.Context, q ScanQuery) ([]byte, error)
	// Count counts the keys in the scope of q.
	Count(ctx context.Context, q ScanQuery) (Keys, error)
	// CountAll is Count for each database.
	CountAll(ctx context.Context, q ScanQuery) ([]Keys, error)
	// EstimateKeys is CountAll from what this node knows at once.
	EstimateKeys(q ScanQuery) []Keys
	// Expired returns the number of keys that have expired on this node since it started.
	Expired() int64
	// FlushDB deletes all keys of a database, or of all databases if db is negative.
	FlushDB(ctx context.Context, db int) error
	KeyInfo(ctx context.Context, db uint8, key []byte) (KeyInfo, error)

	// AllSpeak reports whether the cluster may use a version of the protocol between nodes.
	AllSpeak(protocol uint16) bool

	Ring() *ring.Ring
	Self() ring.Member
	Nodes() []NodeStatus
	// Ranked returns the replicas of a partition in the order for clients; see cluster.Node.Ranked.
	Ranked(r *ring.Ring, p ring.Partition) []uint16
	Ready() error // nil if the node is in a ring and serves requests
	SetReplication(l op.Levels)
	Replication() (n int, l op.Levels) // as configured
}

// Types of package cluster that Topology uses.
type (
	// ScanQuery requests a page of keys.
	ScanQuery = cluster.ScanQuery
	// ScanPage is a page of keys with the cursor of the next one.
	ScanPage = cluster.ScanPage
	// Keys counts the keys of a database or of a part of it.
	Keys = cluster.Keys
	// KeyInfo describes the placement of a key.
	KeyInfo = cluster.KeyInfo
	// ReplicaInfo describes a node that holds a key.
	ReplicaInfo = cluster.ReplicaInfo
	// NodeStatus is the state of a ring member, as this node sees it.
	NodeStatus = cluster.NodeStatus
)
