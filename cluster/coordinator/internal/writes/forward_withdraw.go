package writes

import (
	"time"

	"kvstore/cluster/coordinator/internal/progress"
	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// A client that has given up may write a newer value, which can pass the old write in the queue of its key. Only the
// client's node sees the close. So it withdraws the writes that it has forwarded, and their soft primaries drop them as
// they drop those of their own clients. A write that has begun to commit is answered as usual.

// CancelAbandoned withdraws the forwarded writes whose clients have given up. It looks at all waiting requests.
func (c *Coordinator) CancelAbandoned() {
	ids, waiters := c.node.Waiters.All()
	now := time.Now()
	for i, w := range waiters {
		if f, ok := w.(*forwardOp); ok {
			f.mu.Lock()
			if f.id == ids[i] {
				f.withdrawIfGivenUp(now)
			}
			f.mu.Unlock()
		}
	}
}

// withdrawIfGivenUp is also the answer to a sign. The caller holds mu.
func (f *forwardOp) withdrawIfGivenUp(now time.Time) {
	if isDue := now.Sub(f.withdrawnAt) >= nodestate.WithdrawAgainAfter; isDue && f.state == forwardSent && f.hasLostClient(now) {
		f.withdrawnAt = now
		_ = f.c.node.Send(f.to, f.way.v, &wire.Message{Kind: wire.Branch, Method: wire.WithdrawMethod, ID: f.id}) // a lost connection ends the write too
	}
}

func (f *forwardOp) hasLostClient(now time.Time) bool {
	if d, ok := f.req.Done.(*delegated); ok {
		return f.c.node.HasLeft(d.w.Sending, now)
	}
	return f.req.Sender != nil && f.c.node.HasLeft(nodestate.SendingOfClient(f.req), now)
}

// AcceptWithdrawal takes a message with wire.WithdrawMethod.
func (c *Coordinator) AcceptWithdrawal(from ring.NodeID, m *wire.Message) {
	if c.node.NoteWithdrawn(progress.Sender{Node: from, ID: m.ID}); c.queues.delegated.Load() > 0 {
		c.CancelAbandoned()
	}
}
