// Package status has what a node reports about keys and members. Commands use these types without depending on the node.
package status

import (
	"time"

	"kvstore/cluster/ring"
)

// Key is where a key lives.
type Key struct {
	Slot      int
	Partition int
	Epoch     ring.Epoch
	Replicas  []Replica
}

// Replica is one of the nodes that hold a key.
type Replica struct {
	ID    ring.NodeID
	Name  string
	Addr  string
	DC    string
	Rack  string
	Role  string // primary, replica or fallback
	State string // alive, suspect or dead
	For   string // a fallback: the replica that it acts for now
	Hints int    // replicas for which the node keeps a hint of this key
}

// Member is a member of the ring as this node sees it.
type Member struct {
	ring.Member
	State             string // alive, suspect or dead
	Heartbeat         time.Time
	Connected         bool // requests may use it
	Epoch             ring.Epoch
	Partitions        int
	PrimaryPartitions int
	Hints             int64 // that this node keeps for the member
	HintBytes         int64
	HintsDropped      uint64
}
