package reads

import (
	"sync"
	"sync/atomic"
	"time"

	"kvstore/cluster/coordinator/internal/repeat"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
)

// Coordinator runs the reads of a node, and lets other nodes read and update its copies. All methods may be
// called concurrently.
type Coordinator struct {
	node    *nodestate.Node
	repeats *repeat.Repeater
	writes  Writes
	txns    Transactions

	beats    atomic.Int64                      // calls of Beat
	declined quorum.PerPartition[atomic.Int64] // the beats from which a peer is asked again to validate reads

	readOps, merges, groupMerges, answers sync.Pool

	recordRepairs atomic.Int64 // damaged records being replaced; at most maxRecordRepairs
	gaps          gaps
	syncer        syncer
	heldReplies   heldReplies
}

// Writes is all that this package needs of package writes.
type Writes interface {
	// CompleteForwarded takes replies that have come with an object.
	CompleteForwarded(id uint64, body, links []byte, epoch ring.Epoch)
	// StartQuery completes a read that the answers of the replicas cannot.
	StartQuery(r *op.Request, q Query)
}

// Transactions is all that this package needs of package txn.
type Transactions interface {
	// IsInJournal reports whether an entry of a journal holds a key at this node.
	IsInJournal(v *quorum.View, p ring.Partition, t ring.Token) bool
	// HasGroups reports whether transactions share runs at this node.
	HasGroups() bool
	// MayLackMajority reports whether a strict record that this node has stored in a term may still be undecided.
	MayLackMajority(v *quorum.View, p ring.Partition, t ring.Token, of vclock.Term) bool
}

// New returns the coordinator of a node's reads.
func New(node *nodestate.Node, repeats *repeat.Repeater) *Coordinator {
	c := &Coordinator{node: node, repeats: repeats}
	c.readOps.New = func() any { return &readOp{c: c} }
	c.merges.New = func() any { return &mergeTask{c: c} }
	c.groupMerges.New = func() any { return &groupMerge{c: c, group: node.Options.Replica.NewGroup()} }
	c.answers.New = func() any { return &answerTask{c: c} }
	c.gaps.waiting = make(map[message.KeyName][]*mergeTask)
	c.heldReplies.age(time.Now())
	c.syncer.batches.New = func() any { return &syncBatch{c: c, mem: []byte{}} } // an empty argument is not nil
	c.syncer.barrier.send = c.sendSync
	return c
}

// Connect sets the layers above. It comes before the first request.
func (c *Coordinator) Connect(w Writes, t Transactions) { c.writes, c.txns = w, t }

// Beat is called with each heartbeat. It reports whether the caller has to end the turn.
func (c *Coordinator) Beat() bool {
	c.beats.Add(1)
	c.heldReplies.age(time.Now())
	return c.TellBypasses() || c.syncer.due.Load()
}
