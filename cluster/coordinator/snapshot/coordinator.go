// Package snapshot reads several strings of one slot at one moment, without a transaction; see op.Snapshot.
//
// The client's node asks R replicas (read.go). Each runs the program under the lock of the slot, and answers with a
// digest of the records (run.go). The reply counts if all digests are equal. Any other outcome is op.ErrNoSnapshot.
//
// All methods of Coordinator may be called concurrently.
package snapshot

import (
	"sync"

	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/coordinator/reads"
	"kvstore/cluster/coordinator/writes"
	"kvstore/cluster/op"
)

// Method is the method of wire.Branch that carries a snapshot. Package txn has the others.
const Method = 7

// maxArgs bounds the work of a snapshot on an event loop to about a millisecond.
const maxArgs = 1024

var errWouldWait = op.Internal("the snapshot has to wait, which an event loop cannot")

// Coordinator runs the snapshots of a node, and answers those of other nodes.
type Coordinator struct {
	node   *nodestate.Node
	reads  *reads.Coordinator
	writes *writes.Coordinator
	runs   sync.Pool // *snapshotRun
}

// New returns the coordinator of a node's snapshots.
func New(node *nodestate.Node, r *reads.Coordinator, w *writes.Coordinator) *Coordinator {
	c := &Coordinator{node: node, reads: r, writes: w}
	c.runs.New = func() any { return &snapshotRun{c: c, group: node.Options.Replica.NewGroup()} }
	return c
}
