package txn

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/internal/guess"
	"kvstore/cluster/coordinator/internal/logged"
	"kvstore/cluster/coordinator/internal/reads"
	"kvstore/cluster/coordinator/internal/replicate"
	"kvstore/cluster/coordinator/internal/reread"
	"kvstore/cluster/coordinator/internal/sequence"
	"kvstore/cluster/coordinator/internal/writes"
	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/coordinator/span"
	"kvstore/cluster/op"
	"kvstore/cluster/owner/journal"
	"kvstore/cluster/quorum"
)

// Coordinator runs the transactions of a node, and the branches of those of other nodes. All methods may be
// called concurrently.
type Coordinator struct {
	node     *nodestate.Node
	replicas *replicate.Coordinator
	reads    *reads.Coordinator
	logs     *logged.Coordinator
	writes   *writes.Coordinator
	rereads  *reread.Coordinator

	yields        quorum.PerPartition[yieldState]
	rooms         quorum.PerPartition[journalRoom]
	largeRooms    quorum.PerPartition[journalRoom] // for the overflow records
	journalStates quorum.PerPartition[journalState]

	pool     sync.Pool // *txn
	batches  sync.Pool // *writeBatch
	branches sync.Pool // *branch, for other nodes
	guessers sync.Pool // *guess.Guesser

	journals journals
	groups   groupCommits
	lulls    lulls
	starved  starved
	spans    span.Census
	sequence sequence.Queues
	copies   atomic.Int64 // working copies under claims
	open     atomic.Int64 // transactions on goroutines, and branches of other nodes

	servedMu sync.Mutex
	served   map[branchID]*served   // guarded by servedMu
	places   map[branchID]keptPlace // guarded by servedMu
}

// New returns the coordinator of a node's transactions.
func New(node *nodestate.Node, replicas *replicate.Coordinator, r *reads.Coordinator, logs *logged.Coordinator, w *writes.Coordinator, rereads *reread.Coordinator) *Coordinator {
	c := &Coordinator{node: node, replicas: replicas, reads: r, logs: logs, writes: w, rereads: rereads, served: make(map[branchID]*served)}
	c.places = make(map[branchID]keptPlace)
	c.pool.New = func() any { return &txn{c: c, local: newBranch(c)} }
	c.batches.New = func() any { return newWriteBatch(c) }
	c.branches.New = func() any { return newBranch(c) }
	c.guessers.New = func() any { return guess.New(node, replicas) }
	c.journals.work.here = make(map[journal.ID]workingBranch)
	c.journals.reports.runs = make(map[journal.ID]*reportingRun)
	c.journals.finishing, c.groups.ties = make(map[journal.ID]bool), make(map[tie]tieUse)
	return c
}

// HasOpen reports whether a transaction has a goroutine here, or another node has a branch.
func (c *Coordinator) HasOpen() bool { return c.open.Load() > 0 }

// Spans returns how far apart the keys of the transactions lie that this node has run recently.
func (c *Coordinator) Spans() span.Counts { return c.spans.Recent(time.Now()) }

const (
	// maxCopies bounds the working copies of all transactions at a node. Each takes about a kilobyte.
	maxCopies = op.MaxTxnKeys + 4*inflight.MaxTasks
	// A branch reserves copyMemory for each working copy, for reservedCopies at a time.
	copyMemory, reservedCopies = 4 << 10, 1024
)

// maxTxnLoaded bounds the bytes of the records that a transaction reads at one node.
const maxTxnLoaded = 2 * op.MaxTxnBytes

// maxSharedKey is the length of a key that every store takes. A store refuses a longer one only during
// the commit, when other nodes store their effects.
const maxSharedKey = 64 << 10

var errLongKey = errors.New("a key exceeds 64 KiB; nothing was written")
