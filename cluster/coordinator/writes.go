package coordinator

import (
	"sync"
	"sync/atomic"

	"kvstore/cluster/op"
	"kvstore/cluster/owner"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
)

// writeCoordinator runs the writes of single keys, and keeps the order of all writes of a key. All methods may be
// called concurrently.
type writeCoordinator struct {
	node     *nodeState
	replicas *replicaCoordinator
	reads    *readCoordinator
	txns     writeTransactions
	programs atomic.Pointer[op.Programs]

	writeOps, jobs, aloneWrites, forwards sync.Pool

	queries  queries
	claiming sync.Mutex // held while a claim joins the queues of its keys
	queues   queues
	batcher  batcher
}

// writeTransactions is all that this package needs of package txn.
type writeTransactions interface {
	// Transact runs the program of a job, and finishes the job.
	Transact(j *Job, from Arrival)
	// RunBatch runs jobs from the front of a queue as one batch, and returns their number.
	RunBatch(waiting []queued) int
	// IsInJournal reports whether an entry of a journal holds a key at this node.
	IsInJournal(v *view, p ring.Partition, t ring.Token) bool
	// JournalAdmits reports whether a strict write may use a key under the grant of its target.
	JournalAdmits(to *destination, k replica.Key) bool
	// AwaitJournal wakes a parked write when JournalAdmits may have another answer.
	AwaitJournal(v *view, p ring.Partition, t ring.Token, g owner.Grant, id uint64)
}

// newWriteCoordinator returns the coordinator of a node's writes.
func newWriteCoordinator(node *nodeState, replicas *replicaCoordinator, r *readCoordinator) *writeCoordinator {
	c := &writeCoordinator{node: node, replicas: replicas, reads: r}
	c.queries.running, c.queries.replies = make(chan struct{}, runningQueries), make(map[uint64]*reply)
	c.writeOps.New = func() any { return newWriteOp(c) }
	c.jobs.New = func() any { return &Job{c: c} }
	c.aloneWrites.New = func() any { return &aloneWrite{c: c} }
	c.forwards.New = func() any { return newForwardOp(c) }
	return c
}

// Connect sets the layer above. It comes before the first request.
func (c *writeCoordinator) Connect(t writeTransactions) { c.txns = t }

// SetPrograms sets the interpreter of transactions. Until then this node runs none.
func (c *writeCoordinator) SetPrograms(p op.Programs) { c.programs.Store(&p) }

// Programs returns the interpreter of transactions, or nil.
func (c *writeCoordinator) Programs() op.Programs {
	if p := c.programs.Load(); p != nil {
		return *p
	}
	return nil
}
