package coordinator

import (
	"slices"
	"sync"
	"sync/atomic"
)

// replicaCoordinator is what the replications of a node share. All methods may be called concurrently.
type replicaCoordinator struct {
	node      *nodeState
	doubted   PerPartition[atomic.Uint64] // the latest term in which a strict write has failed
	lingering sync.Map                    // has the keyName of each timer of Runner.reportEnd
	unacked   unacked
}

// newReplicaCoordinator returns the coordinator of a node's replications.
func newReplicaCoordinator(node *nodeState) *replicaCoordinator {
	return &replicaCoordinator{node: node}
}

// IsReplicating reports whether any replication waits for acknowledgements.
func (c *replicaCoordinator) IsReplicating() bool {
	_, all := c.node.Waiters.All()
	return slices.ContainsFunc(all, func(w waiter) bool { _, yes := w.(*replication); return yes })
}
