package writes

import (
	"sync"
	"sync/atomic"

	"kvstore/cluster/coordinator/internal/logged"
	"kvstore/cluster/coordinator/internal/reads"
	"kvstore/cluster/coordinator/internal/repeat"
	"kvstore/cluster/coordinator/internal/replicate"
	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/op"
	"kvstore/cluster/owner"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/storage/prefetch"
)

// Coordinator runs the writes of single keys, and keeps the order of all writes of a key. All methods may be
// called concurrently.
type Coordinator struct {
	node     *nodestate.Node
	replicas *replicate.Coordinator
	reads    *reads.Coordinator
	logs     *logged.Coordinator
	txns     Transactions
	retries  Retries
	repeats  *repeat.Repeater
	programs atomic.Pointer[op.Programs]

	writeOps, jobs, aloneWrites, forwards sync.Pool

	queries  queries
	claiming sync.Mutex // held while a claim joins the queues of its keys
	queues   queues
	batcher  batcher
	stalls   stalls
}

// Transactions is all that this package needs of package txn.
type Transactions interface {
	// Transact runs the program of a job, and finishes the job.
	Transact(j *Job, from Arrival)
	// RunBatch runs jobs from the front of a queue as one batch, and returns their number.
	RunBatch(waiting []Queued) int
	// IsInJournal reports whether an entry of a journal holds a key at this node.
	IsInJournal(v *quorum.View, p ring.Partition, t ring.Token) bool
	// JournalAdmits reports whether a strict write may use a key under the grant of its target.
	JournalAdmits(to *replicate.Target, k replica.Key) bool
	// AwaitJournal wakes a parked write when JournalAdmits may have another answer.
	AwaitJournal(v *quorum.View, p ring.Partition, t ring.Token, g owner.Grant, id uint64)
}

// New returns the coordinator of a node's writes.
func New(node *nodestate.Node, replicas *replicate.Coordinator, r *reads.Coordinator, logs *logged.Coordinator, repeats *repeat.Repeater) *Coordinator {
	c := &Coordinator{node: node, replicas: replicas, reads: r, logs: logs, repeats: repeats}
	c.queries.running, c.queries.replies = make(chan struct{}, runningQueries), make(map[uint64]*reply)
	c.queries.views.last = make(map[viewKind]*viewRound)
	c.stalls.held = make(map[ring.NodeID][]*Job)
	c.batcher.ended.L = &c.batcher.mu
	c.writeOps.New = func() any { return newWriteOp(c) }
	c.jobs.New = func() any { return &Job{c: c} }
	c.aloneWrites.New = func() any { return c.newAloneWrite() }
	c.forwards.New = func() any { return newForwardOp(c) }
	return c
}

// Connect sets the layers above. It comes before the first request.
func (c *Coordinator) Connect(t Transactions, r Retries) { c.txns, c.retries = t, r }

// SetPrograms sets the interpreter of transactions. Until then this node runs none.
func (c *Coordinator) SetPrograms(p op.Programs) { c.programs.Store(&p) }

// Programs returns the interpreter of transactions, or nil.
func (c *Coordinator) Programs() op.Programs {
	if p := c.programs.Load(); p != nil {
		return *p
	}
	return nil
}

// Prefetch announces messages of other nodes about keys with these tokens, and their answers to the
// writes with these ids; see replica.Prefetch. The messages about the keys in proved have proofs.
func (c *Coordinator) Prefetch(tokens, proved, ids []uint64) {
	if len(ids) > 0 {
		c.node.Waiters.Prefetch(ids, prefetchWrite)
	}
	if len(tokens) > 0 {
		c.prefetchPartitions(tokens)
		c.node.Options.Replica.Prefetch(tokens)
	}
	if len(proved) > 0 {
		c.prefetchPartitions(proved)
		c.node.Options.Replica.PrefetchWrites(proved)
	}
}

func (c *Coordinator) prefetchPartitions(tokens []uint64) {
	if v := c.node.View(); v != nil {
		for _, t := range tokens {
			v.Prefetch(v.Ring.PartitionOf(ring.Token(t)))
		}
	}
}

func prefetchWrite(memory any) {
	switch w := memory.(type) {
	case *writeOp:
		prefetch.Value(w)
	case *forwardOp:
		prefetch.Value(w)
	}
}
