package coordinator

import (
	"sync"
	"sync/atomic"
)

// txnCoordinator runs the transactions of a node, and the branches of those of other nodes. All methods may be
// called concurrently.
type txnCoordinator struct {
	node     *nodeState
	replicas *replicaCoordinator
	reads    *readCoordinator
	writes   *writeCoordinator

	yields        PerPartition[yieldState]
	journalStates PerPartition[journalState]

	pool      sync.Pool // *txn
	batches   sync.Pool // *writeBatch
	snapshots sync.Pool // *snapshotRun

	journals journals
	copies   atomic.Int64 // working copies under claims
	open     atomic.Int64 // transactions on goroutines, and branches of other nodes

	servedMu sync.Mutex
	served   map[branchID]*served // guarded by servedMu
}

// newTxnCoordinator returns the coordinator of a node's transactions.
func newTxnCoordinator(node *nodeState, replicas *replicaCoordinator, r *readCoordinator, w *writeCoordinator) *txnCoordinator {
	c := &txnCoordinator{node: node, replicas: replicas, reads: r, writes: w, served: make(map[branchID]*served)}
	c.pool.New = func() any { return &txn{c: c, local: newBranch(c)} }
	c.batches.New = func() any { return newWriteBatch(c) }
	c.snapshots.New = func() any { return &snapshotRun{c: c, group: node.Options.Replica.NewGroup()} }
	c.journals.init()
	return c
}

// HasOpen reports whether a transaction has a goroutine here, or another node has a branch.
func (c *txnCoordinator) HasOpen() bool { return c.open.Load() > 0 }
