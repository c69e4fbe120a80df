package coordinator

import (
	"context"

	"kvstore/cluster/wire"
	"kvstore/storage/budget"
)

// Reserve implements op.Reserver.
func (r *runner) Reserve(bytes int) error {
	if r.reserve != nil {
		return r.reserve(bytes)
	}
	return budget.Reserve(bytes)
}

// Reserve implements op.Reserver. A read that finds memory short goes on as a query, which can wait.
func (o *readOp) Reserve(bytes int) error { return budget.TryReserve(bytes) }

// queryWithMemory runs a query, and repeats it while a node is short of memory. Other queries run meanwhile.
func (c *Coordinator) queryWithMemory(ctx context.Context, r *Request, q *wire.Message, strict bool) error {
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
