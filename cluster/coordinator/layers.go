package coordinator

import (
	"context"
	"time"

	"kvstore/cluster/coordinator/span"
	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/replog"
	"kvstore/cluster/ring"
)

// The other parts of a node reach the layers through these methods. Their contracts stand with the layers.

// Merge merges an object that another node has kept for this one.
func (c *Coordinator) Merge(k replica.Key, object []byte, done func(error)) {
	c.reads.Merge(k, object, done)
}

// ConfirmExpiry asks a quorum whether a key has expired.
func (c *Coordinator) ConfirmExpiry(k replica.Key, deadline int64, then func(confirmed bool, err error)) {
	c.reads.ConfirmExpiry(k, deadline, then)
}

// HasGaps reports whether this node is fetching a strict collection.
func (c *Coordinator) HasGaps() bool { return c.reads.HasGaps() }

// SendSyncs has to be called at the end of each turn, before its messages leave.
func (c *Coordinator) SendSyncs() { c.reads.SendSyncs() }

// ServeElements serves another node that reconciles a collection with this one.
func (c *Coordinator) ServeElements(ctx context.Context, from ring.NodeID, request []byte) ([]byte, error) {
	return c.reads.ServeElements(ctx, from, request)
}

// SetPrograms sets the interpreter of transactions.
func (c *Coordinator) SetPrograms(p op.Programs) { c.writes.SetPrograms(p) }

// Prefetch announces messages of other nodes.
func (c *Coordinator) Prefetch(tokens, proved, ids []uint64) { c.writes.Prefetch(tokens, proved, ids) }

// RunBatches runs the writes that wait for the end of a turn with replies.
func (c *Coordinator) RunBatches() { c.writes.RunBatches() }

// TryRunBatches is RunBatches for all other turns.
func (c *Coordinator) TryRunBatches() (ran bool) { return c.writes.TryRunBatches() }

// ClientOf returns the client of a forwarded write that has no answer yet, or 0.
func (c *Coordinator) ClientOf(request uint64) uint64 { return c.writes.ClientOf(request) }

// CancelAbandoned withdraws the forwarded writes whose clients have given up.
func (c *Coordinator) CancelAbandoned() { c.writes.CancelAbandoned() }

// Rest returns the pages that a ticket names.
func (c *Coordinator) Rest(t op.Ticket) op.Pages { return c.writes.Rest(t) }

// KeepRest keeps the rest of a reply, and returns the number of its ticket, or 0 if there is no room.
func (c *Coordinator) KeepRest(rest op.Pages) uint64 { return c.writes.KeepRest(rest) }

// HoldsKeys reports whether this node leads a journal whose entries it has not applied.
func (c *Coordinator) HoldsKeys() bool { return c.txns.HoldsKeys() }

// Preview is reads.Coordinator.Preview. The node must have a ring.
func (c *Coordinator) Preview(r *op.Request) { c.reads.Preview(c.node.View(), r) }

// HasGroups reports whether transactions share runs at this node.
func (c *Coordinator) HasGroups() bool { return c.txns.HasGroups() }

// ServeQuery serves a query of another node.
func (c *Coordinator) ServeQuery(ctx context.Context, from ring.NodeID, request []byte) ([]byte, error) {
	return c.writes.ServeQuery(ctx, from, request)
}

// Yield waits for the transactions in partitions that the next ring takes from this node.
func (c *Coordinator) Yield(epoch ring.Epoch, ps []ring.Partition) { c.txns.Yield(epoch, ps) }

// AwaitStarved waits a while for the transactions that earlier rings have held up.
func (c *Coordinator) AwaitStarved() { c.txns.AwaitStarved() }

// ServeLinks serves another node that retries a write.
func (c *Coordinator) ServeLinks(ctx context.Context, from ring.NodeID, request []byte) ([]byte, error) {
	return c.retries.ServeLinks(ctx, from, request)
}

// ServeWaiver serves another node that runs a transaction which cannot be retried.
func (c *Coordinator) ServeWaiver(ctx context.Context, from ring.NodeID, request []byte) ([]byte, error) {
	return c.writes.ServeWaiver(ctx, from, request)
}

// Lulls are the steps that keep strict transactions out of the backups of a cluster.
type Lulls interface {
	BeginLull(id uint64) error
	AwaitJournals(id uint64) error
	CheckLull(id uint64) error
	EndLull(id uint64)
}

// HasUnacked reports whether a strict record that this node has stored is still on its way to a majority.
func (c *Coordinator) HasUnacked() bool { return c.replicas.HasUnacked() }

// Journals are the journals of strict transactions, as package doubling needs them.
type Journals interface {
	Journaled() []ring.Partition
	EmptyJournal(prepared *ring.Ring, p ring.Partition, deadline time.Time) error
}

// Journals returns this node's part in them.
func (c *Coordinator) Journals() Journals { return c.txns }

// Lulls returns this node's part in them.
func (c *Coordinator) Lulls() Lulls { return c.txns }

// Spans returns how far apart the keys of the transactions lie that this node has run recently.
func (c *Coordinator) Spans() span.Counts { return c.txns.Spans() }

// LeadIfPrimary is txn.Coordinator.LeadIfPrimary.
func (c *Coordinator) LeadIfPrimary(p ring.Partition) { c.txns.LeadIfPrimary(p) }

// HasOneLog reports whether one replicated log has all keys of a database.
func (c *Coordinator) HasOneLog(db uint8) bool {
	v := c.node.View()
	return c.logs.HasOneLog(v) && c.logs.Covers(v, db)
}

// LeadsLog is HasOneLog at a node that leads that log, and may run commands.
func (c *Coordinator) LeadsLog(db uint8) bool {
	v := c.node.View()
	return c.logs.HasOneLog(v) && c.logs.Serving(v, db, 0) != nil
}

// RunBurst is logged.Coordinator.RunBurst.
func (c *Coordinator) RunBurst(r *op.Request, commands []op.Plain) (n int) {
	return c.logs.RunBurst(c.node.View(), r, commands)
}

// TakeSignedReply is writes.Coordinator.TakeSignedReply.
func (c *Coordinator) TakeSignedReply(s replog.Signature) { c.writes.TakeSignedReply(s) }
