package replicate

import (
	"slices"
	"sync/atomic"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/quorum"
)

// Coordinator is what the replications of a node share. All methods may be called concurrently.
type Coordinator struct {
	node    *nodestate.Node
	doubted quorum.PerPartition[atomic.Uint64] // the latest term in which a strict write has failed
	unacked unacked
	unsent  unsentLinks
}

// New returns the coordinator of a node's replications.
func New(node *nodestate.Node) *Coordinator {
	return &Coordinator{node: node}
}

// IsReplicating reports whether any replication waits for acknowledgements.
func (c *Coordinator) IsReplicating() bool {
	_, all := c.node.Waiters.All()
	return slices.ContainsFunc(all, func(w inflight.Waiter) bool { _, yes := w.(*Replication); return yes })
}
