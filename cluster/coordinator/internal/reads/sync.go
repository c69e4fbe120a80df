package reads

import (
	"math/bits"
	"sync"
	"sync/atomic"
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/liveness"
	"kvstore/cluster/op"
	"kvstore/cluster/owner"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// Most quorum reads run on the local copy alone. One Sync to a peer validates all reads of a turn:
// its answer proves that the peer's copy would have given the same result. One of the two nodes is
// always P, the first replica of the partition. P runs the writes, and sends them in order.
//
//	at P             run the read, send Sync to R-1 replicas, reply after their answers
//	at a replica A   send Sync to P, run the read after the answer
//
// When a message of P arrives, so has everything that P had stored before. Every exception to this,
// and every object that did not come from P, is a bypass. A partition is synced if P has compared
// all its replicas since the last bypass. These rules make that exact:
//
//  1. Barrier. Sync and SyncReply leave a node only after the writes that it had stored (barrier).
//  2. Synced. P validates reads only of synced partitions. A bypass at P ends that state, and so does
//     everything that unsettles a partition (owner.Synced).
//  3. Bypass count. Other replicas count their bypasses, which include refused objects. Both messages
//     tell P of them (sendSync, noteBypasses).
//  4. Waiting objects. A copy validates nothing while an object for it waits (owner.Table.IsWhole).
//  5. At P, the partition stays synced from the start of the read to its end (syncRead.disturbances).
//  6. At A, there is no bypass from the start of the read to its end (syncRead.disturbances).
//  7. A lost connection is a bypass of all partitions that the two nodes share (Lost).
//  8. Both nodes have the same ring, the partition is not moving, both copies are complete, and the
//     record is undamaged.
//  9. Both disks have the value (sync_flush.go).
//  10. The reader's log has the entries of the other one (mixed.go).
//
// A read for which a rule does not hold falls back: it becomes a readOp, which asks about its key.

// syncer is what a node needs for reads by Sync.
type syncer struct {
	barrier syncBarrier
	msg     wire.Message // guarded by barrier.mu: the message being sent, whose Body is reused
	batches sync.Pool
	due     atomic.Bool // open is not nil

	mu   sync.Mutex
	open *syncBatch // guarded by mu: the reads that wait for the end of the turn
}

// readBySync adds a read to the batch of this turn. It returns false if the read has to ask about
// its key. This node is a replica, and its copy alone does not meet t.
func (c *Coordinator) readBySync(v *quorum.View, partition ring.Partition, r *op.Request, key replica.Key, t *quorum.Tally, timeout time.Duration) bool {
	here := uint(v.Local[partition])
	others := v.Placements[partition].Ordered &^ 1
	if here != 0 {
		others = others >> here & 1 // only P can validate this node's copy
	}
	if !t.MetBy(others|1<<here) || !c.node.Options.Syncs {
		return false
	}
	read := syncRead{req: r, key: key, partition: partition, disturbances: c.node.Owner.Disturbances(partition), ran: here == 0}
	read.written = c.node.Options.Flusher.Of(uint64(key.Token))
	others = v.Syncable(partition, others&t.Groups[0].Members)
	trust := c.node.Owner.Trust(partition)
	ok := t.MetBy(others|1<<here) && v.MoveOf(partition) == quorum.Move{} && inflight.SizeOf(r.Key, r.Args) <= inflight.MaxKept
	if ok = ok && c.logSyncs(v, partition, 0); here == 0 {
		isNewest := trust == owner.Synced && !c.txns.IsInJournal(v, partition, key.Token) // a client may have the reply of that run
		ok = ok && isNewest && c.runHere(v, partition, r, key, r.Args, time.Time{})
	} else {
		ok = ok && trust >= owner.Settled && c.declined.At(v, partition).Load() <= c.beats.Load()
	}
	if !ok {
		c.node.Metrics.ReadsFellBack.Add(1)
		return false
	}
	if r.Sight != nil {
		read.decided = c.decidedHere(v, &read)
	}
	c.addToBatch(v, &read, others, t.Groups[0].Need-bits.OnesCount64(t.Groups[0].Members&(1<<here)), timeout)
	return true
}

// addToBatch adds a read that need of the replicas in from have to validate. A batch that is full, or
// belongs to another view, is sent at once.
func (c *Coordinator) addToBatch(v *quorum.View, read *syncRead, from uint64, need int, timeout time.Duration) {
	s := &c.syncer
	var before *syncBatch
	s.mu.Lock()
	if s.open == nil || s.open.v != v || s.open.full() {
		before, s.open = s.open, s.batches.Get().(*syncBatch)
		s.open.v, s.open.patience = v, liveness.PingEvery
		s.due.Store(true)
	}
	s.open.add(read, from, need, timeout)
	s.mu.Unlock()
	if before != nil {
		before.start()
	}
}

// SendSyncs sends the questions for the reads that were submitted since the last call. It has to be
// called at the end of each turn, before the messages leave.
func (c *Coordinator) SendSyncs() {
	s := &c.syncer
	if !s.due.Load() {
		return
	}
	s.mu.Lock()
	b := s.open
	s.open = nil
	s.due.Store(false)
	s.mu.Unlock()
	if b != nil {
		b.start()
	}
}
