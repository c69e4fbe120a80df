package reads

import (
	"math/bits"
	"sync"
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/flush"
	"kvstore/cluster/liveness"
	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/storage/vary"
)

const (
	// maxBatchReads bounds the reads of a batch, and so the time for which an answer occupies an event
	// loop. The two messages cost nothing beside that many reads.
	maxBatchReads = 512
	// syncReadSize is about the memory of a waiting read without its command and its reply.
	syncReadSize = 384
	// prefetchReads is the number of reads whose memory is fetched together.
	prefetchReads = 8
)

// syncBatch is the reads of one turn that wait for answers to Sync. They share one id and one timer.
// syncer.mu guards a batch while it is open, and mu once it has started.
type syncBatch struct {
	c  *Coordinator
	mu sync.Mutex
	id uint64 // always guarded by mu; 0 unless the batch waits

	v        *quorum.View
	began    time.Time
	patience time.Duration // after which all reads fall back; it leaves them time to ask other nodes
	reads    []syncRead
	asked    []syncMessage // one for each peer; sets of peers have a bit for each
	missing  uint64        // the peers that have not answered
	flushing uint64        // the peers whose second answer is missing; see sync_flush.go
	size     int           // bytes that the reads hold
	mem      []byte        // has their keys and arguments
	args     [][]byte
	tokens   [prefetchReads]uint64 // here, because they would escape to the heap
}

// syncRead is a read in a batch.
type syncRead struct {
	req          *op.Request // nil once the read has left the batch
	key          replica.Key
	args         [][]byte
	disturbances uint64         // of the partition, before the read began
	awaits       uint64         // the peers that still have to validate it
	unflushed    uint64         // the peers whose second answer it needs
	written      flush.Position // of its key, before the read began
	decided      decided        // if req has a Sight
	partition    ring.Partition
	ran          bool // req has the reply already
}

// syncLegacy is what a readOp inherits from the batch that it has left.
type syncLegacy struct {
	avoid uint64 // positions whose nodes have not answered; they are asked last
	// validated says that the local copy suffices as long as the partition's count is disturbances. The read
	// has left its batch only to wait for the disk.
	validated    bool
	written      flush.Position // see syncRead
	disturbances uint64
}

func (b *syncBatch) full() bool {
	return len(b.reads) == vary.SyncedReads.Or(maxBatchReads) || len(b.mem) > inflight.MaxKept/2 || len(b.asked)+quorum.MaxPositions > 64
}

// add adds a read, and chooses need of the replicas in from for it. It prefers nodes that the batch
// asks anyway.
func (b *syncBatch) add(r *syncRead, from uint64, need int, timeout time.Duration) {
	for _, anew := range [...]bool{false, true} {
		for set := from; set != 0 && need > 0; set &= set - 1 {
			pos := bits.TrailingZeros64(set)
			to := b.v.PeerAt(r.partition, pos)
			i := b.indexOf(to.ID)
			if i < 0 && !anew {
				continue
			}
			if i < 0 {
				i, b.asked = len(b.asked), inflight.Extend(b.asked)
				b.asked[i] = syncMessage{kind: wire.Sync, to: to, partitions: b.asked[i].partitions[:0]}
			}
			b.asked[i].partitions = b.asked[i].partitions.with(r.partition)
			if b.c.node.Options.Flusher.IsAlways() {
				b.asked[i].partitions = b.asked[i].partitions.with(classOf(r.key.Token))
			}
			r.awaits |= 1 << uint(i)
			from, need = from&^(1<<uint(pos)), need-1
		}
	}
	first := len(b.args)
	for _, a := range r.req.Args {
		b.args = append(b.args, b.keep(a))
	}
	r.key.Name, r.args = b.keep(r.key.Name), b.args[first:]
	b.reads = append(b.reads, *r)
	b.size += syncReadSize + len(r.req.Out)
	b.patience = min(b.patience, timeout/4)
}

// keep returns a copy in mem. Earlier copies stay valid when mem grows.
func (b *syncBatch) keep(s []byte) []byte {
	from := len(b.mem)
	b.mem = append(b.mem, s...)
	return b.mem[from:len(b.mem):len(b.mem)]
}

// indexOf returns the index of a node in asked, -1 if it is not asked.
func (b *syncBatch) indexOf(id ring.NodeID) int {
	for i := range b.asked {
		if b.asked[i].to.ID == id {
			return i
		}
	}
	return -1
}

// start sends the questions.
func (b *syncBatch) start() {
	c := b.c
	b.mu.Lock()
	defer b.unlock()
	b.began, b.missing = time.Now(), 1<<uint(len(b.asked))-1
	var ok bool
	if b.id, ok = c.node.Waiters.Add(b, b.size+len(b.mem)); !ok {
		b.abandon(b.missing)
		return
	}
	var wait time.Duration
	for _, m := range b.asked {
		m.id, wait = b.id, max(wait, m.to.HedgeDelay())
		c.syncer.barrier.pass(m)
	}
	c.node.Timers.Set(b.id, inflight.WakeHedge, min(wait, b.patience))
}

// lock locks the batch if it still waits under an id.
func (b *syncBatch) lock(id uint64) bool {
	b.mu.Lock()
	if b.id != id {
		b.mu.Unlock()
		return false
	}
	return true
}

// unlock unlocks the batch, and gives it back for its next use if no answer is missing.
func (b *syncBatch) unlock() {
	if b.missing|b.flushing != 0 {
		b.mu.Unlock()
		return
	}
	if b.id != 0 {
		b.c.node.Waiters.Remove(b.id)
	}
	b.id, b.v, b.size = 0, nil, 0
	b.reads, b.asked, b.mem, b.args = b.reads[:0], b.asked[:0], b.mem[:0], b.args[:0]
	b.mu.Unlock()
	if cap(b.mem) <= inflight.MaxKept && cap(b.args) <= inflight.MaxKept/8 {
		b.c.syncer.batches.Put(b)
	}
}

// Receive implements inflight.Waiter: a peer has answered.
func (b *syncBatch) Receive(id uint64, from ring.NodeID, m *wire.Message) {
	c := b.c
	if m.Kind != wire.SyncReply || !b.lock(id) {
		return
	}
	now := time.Now()
	took := now.Sub(b.began)
	if i := b.indexOf(from); i >= 0 {
		b.take(1<<uint(i), m, now)
	}
	if b.unlock(); m.Status != wire.Flushed {
		c.node.Options.Answered(from, took)
	}
}

// take takes an answer of a peer. The caller holds mu.
func (b *syncBatch) take(peer uint64, m *wire.Message, now time.Time) {
	switch body, ok := decodeSync(m.Body); {
	case m.Status == wire.Flushed:
		b.flushed(peer)
	case b.missing&peer == 0:
	case ok && m.Status == wire.OK && m.Epoch == b.v.Epoch:
		b.missing &^= peer
		b.decline(peer, body.partitions)
		b.noteUnflushed(peer, body.partitions)
		b.validate(peer, now)
	default:
		b.abandon(peer)
	}
}

// decline makes the reads fall back that a peer does not validate. Until the next Heartbeat, reads of
// these partitions spare the question. The caller holds mu.
func (b *syncBatch) decline(peer uint64, partitions partitionList) {
	if len(partitions) == 0 {
		return
	}
	var declined [ring.Slots / 64]uint64
	for p := range partitions.in(b.v) {
		declined[p/64] |= 1 << (p % 64)
		b.c.declined.At(b.v, p).Store(b.c.beats.Load() + 1)
	}
	for i := range b.reads {
		if r := &b.reads[i]; r.awaits&peer != 0 && declined[r.partition/64]>>(r.partition%64)&1 != 0 {
			b.fallBack(r, 0)
		}
	}
}

// validate ends the reads that have waited only for a peer. The caller holds mu.
func (b *syncBatch) validate(peer uint64, now time.Time) {
	var synced uint64
	fetched := 0
	for i := range b.reads {
		r := &b.reads[i]
		if r.awaits != peer || r.req == nil {
			r.awaits &^= peer
			continue
		}
		if i >= fetched && !r.ran {
			fetched = b.prefetch(peer, i)
		}
		if b.conclude(r, now) {
			synced++
		}
	}
	b.c.node.Metrics.ReadsSynced.Add(synced)
}

// prefetch announces the next reads that run after a peer's answer. It returns the index behind them.
func (b *syncBatch) prefetch(peer uint64, i int) int {
	tokens := b.tokens[:0]
	for ; i < len(b.reads) && len(tokens) < prefetchReads; i++ {
		if r := &b.reads[i]; r.awaits == peer && !r.ran {
			tokens = append(tokens, uint64(r.key.Token))
		}
	}
	b.c.node.Options.Replica.Prefetch(tokens)
	return i
}

// conclude answers a read that its peers have validated; false if a readOp goes on with it. The copy
// is checked twice. An object may end its wait just after the read, or be stored just before it. The
// caller holds mu.
func (b *syncBatch) conclude(r *syncRead, now time.Time) bool {
	c, req := b.c, r.req
	whole := c.node.Owner.IsWhole(r.partition) && c.logSyncs(b.v, r.partition, 0)
	switch {
	case whole && !r.ran && !c.runHere(b.v, r.partition, req, r.key, r.args, now):
		b.handOver(r, syncLegacy{validated: r.unflushed == 0, written: r.written, disturbances: r.disturbances})
		return false
	case !whole || !c.node.Owner.IsUndisturbed(r.partition, r.disturbances), !b.coversLateWrites(r):
		b.fallBack(r, 0)
		return false
	}
	r.noteCurrent()
	r.awaits = 0
	r.completeIfDue()
	return true
}

// completeIfDue answers a read that has its reply, unless it waits for a peer.
func (r *syncRead) completeIfDue() {
	if req := r.req; r.awaits|r.unflushed == 0 {
		r.req, req.Err = nil, nil
		req.Done.Complete(req)
	}
}

// validatedBySync reports whether the local copy, which was just loaded, answers the read alone. The
// caller holds mu.
func (o *readOp) validatedBySync(local uint64) bool {
	if !o.legacy.validated {
		return false
	}
	o.legacy.validated = false
	isNewer := o.c.node.Options.Flusher.Of(uint64(o.key.Token)) != o.legacy.written
	isAlone := o.tally.OK == local && o.c.logSyncs(o.v, o.partition, 0)
	if !isAlone || isNewer || !o.c.node.Owner.IsUndisturbed(o.partition, o.legacy.disturbances) {
		o.c.node.Metrics.ReadsFellBack.Add(1)
		return false
	}
	o.c.node.Metrics.ReadsSynced.Add(1)
	return true
}

// fallBack makes a read ask about its key, and the late peers last. The caller holds mu.
func (b *syncBatch) fallBack(r *syncRead, late uint64) {
	var legacy syncLegacy
	for ; late != 0; late &= late - 1 {
		legacy.avoid |= 1 << uint(b.v.ReplicaPosition(r.partition, b.asked[bits.TrailingZeros64(late)].to.ID))
	}
	b.c.node.Metrics.ReadsFellBack.Add(1)
	b.handOver(r, legacy)
}

// handOver makes a readOp go on with a read, for the rest of its time. The caller holds mu.
func (b *syncBatch) handOver(r *syncRead, legacy syncLegacy) {
	c, req, v := b.c, r.req, b.c.node.View()
	r.req, r.awaits, r.unflushed = nil, 0, 0
	if c.isLogged(v, r.key.DB) { // see restart
		v = b.v
	}
	partition := v.Ring.PartitionOf(r.key.Token)
	levels, timeout := c.node.LevelsAndTimeout(req.Effective, false)
	t, possible := quorum.NewReadTally(levels.R, &v.Placements[partition])
	if !possible {
		c.node.Refuse(req, op.ErrLevel)
		return
	}
	read := c.readOps.Get().(*readOp)
	read.req, read.next, read.legacy = req, nil, legacy
	read.args = append(read.args[:0], r.args...)
	// Beyond the batch's patience this process was not running, which timers do not count either.
	read.start(v, partition, r.key, t, levels, timeout-min(time.Since(b.began), b.patience))
}

// abandon stops waiting for some peers. The caller holds mu.
func (b *syncBatch) abandon(peers uint64) {
	b.missing, b.flushing = b.missing&^peers, b.flushing&^peers
	for i := range b.reads {
		r := &b.reads[i]
		if late := (r.awaits | r.unflushed) & peers; late != 0 {
			b.fallBack(r, late)
		}
	}
}

// Lost implements inflight.Waiter.
func (b *syncBatch) Lost(id uint64, node ring.NodeID) {
	if !b.lock(id) {
		return
	}
	defer b.unlock()
	if i := b.indexOf(node); i >= 0 {
		b.abandon(1 << uint(i))
	}
}

// Wake implements inflight.Waiter. Besides its own timers, a new ring, a failed send and Close end the batch.
func (b *syncBatch) Wake(id uint64, why inflight.Reason) {
	c := b.c
	if !b.lock(id) {
		return
	}
	var overdue []ring.NodeID
	if why == inflight.WakeHedge && time.Since(b.began) < b.patience {
		b.hedge()
	} else {
		for set := b.missing; set != 0 && why == inflight.WakeHedge; set &= set - 1 {
			overdue = append(overdue, b.asked[bits.TrailingZeros64(set)].to.ID)
		}
		b.abandon(b.missing | b.flushing)
	}
	b.unlock()
	for _, node := range overdue {
		c.node.NoteOverdue(node)
	}
}

// hedge makes the reads of a late batch fall back: those that wait for a node in doubt, and others within the budget
// for hedges. The batch goes on waiting until its patience is over. The caller holds mu.
func (b *syncBatch) hedge() {
	var doubted uint64
	for i, m := range b.asked {
		if m.to.Judged() != liveness.Heard {
			doubted |= 1 << uint(i)
		}
	}
	for i := range b.reads {
		switch r := &b.reads[i]; {
		case r.req == nil, r.awaits == 0:
		case r.awaits&doubted != 0:
			b.fallBack(r, r.awaits)
		case !r.needsFirstReplica() && b.c.affordsHedge():
			b.c.node.Metrics.Hedges.Add(1)
			b.fallBack(r, r.awaits)
		}
	}
	b.c.node.Timers.Set(b.id, inflight.WakeHedge, b.patience-time.Since(b.began))
}
