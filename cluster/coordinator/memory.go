package coordinator

import (
	"context"
	"errors"

	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/storage/budget"
)

// Reserve implements op.Reserver. A write that finds memory short sleeps only on a worker, without the lock
// of its key. On an event loop it would hold up all other requests.
func (r *runner) Reserve(bytes int) error {
	if r.cmd.Reserve != nil {
		return r.cmd.Reserve(bytes)
	}
	if r.scratch.MayBlock {
		return budget.Reserve(bytes)
	}
	err := budget.TryReserve(bytes)
	if errors.Is(err, budget.ErrShort) {
		return new(replica.Wait)
	}
	return err
}

// Reserve implements op.Reserver. A read that finds memory short goes on as a query, which can wait.
func (o *readOp) Reserve(bytes int) error { return budget.TryReserve(bytes) }

// answerBriefly sends an error in place of an answer that does not fit into the queue to its node. Without
// it, the request would wait until its deadline, and this node would seem to hang.
func (n *nodeState) answerBriefly(to ring.NodeID, m *wire.Message) {
	brief := wire.Message{Kind: m.Kind, ID: m.ID, Now: m.Now, Epoch: m.Epoch}
	switch {
	case m.Kind == wire.ReadReply:
		brief.Status, brief.Body = wire.Failed, []byte(budget.Short().Error())
	case m.Kind == wire.WriteReply && m.ID != wire.Several:
		brief.Status = wire.Timeout // the write may have run
	default:
		return
	}
	_ = n.Options.Transport.Send(to, &brief) // the deadline of the request remains
}

// roomForAnswer returns an error if a read should not keep an answer of a size. The replica that sent the
// answer has reserved only its own memory.
func roomForAnswer(size int) error {
	if size < budget.Small {
		return nil
	}
	return budget.TryReserve(min(size, budget.Large-1))
}

// queryWithMemory runs a query, and repeats it while a node is short of memory. Other queries run meanwhile.
func (c *writeCoordinator) queryWithMemory(ctx context.Context, r *op.Request, q *wire.Message, strict bool) error {
	hasTried := false
	return budget.Retry(ctx, func() error {
		if hasTried && budget.TryReserve(budget.Large-1) != nil { // an attempt would read the record for nothing
			return budget.ErrShort
		}
		hasTried = true
		c.queries.running <- struct{}{}
		defer func() { <-c.queries.running }()
		if r.Out = r.Out[:0]; strict {
			return c.queryLeader(ctx, r, q)
		}
		return c.query(ctx, r, q)
	})
}
