package logged

import (
	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replog"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// storesRead is a read of few replicas that waits for the local applier. It is registered under an id, and the goroutine that
// removes that id owns it.
type storesRead struct {
	c       *Coordinator
	log     *replog.Log
	request *op.Request
	kept    keptRequest
}

// MayBeUnapplied reports whether a mixed log of this node has an entry on the key of a request, and the store lacks that.
func (c *Coordinator) MayBeUnapplied(v *quorum.View, r *op.Request) bool {
	return c.node.MixesKeys(v) && c.node.MayBecomeStrict(v, ring.TokenOf(r.DB, r.Key))
}

// ReadStores begins a read for which ReadsStores holds, or one that has met an entry of a mixed log. A write is acknowledged before any store has it. So the read first
// waits until the local store has those of its key, and a client finds its own. After lagsAfter it goes on without them.
func (c *Coordinator) ReadStores(v *quorum.View, r *op.Request) {
	var mark replog.Mark
	token := ring.TokenOf(r.DB, r.Key)
	log := c.LogOf(v, r.DB, token)
	if log != nil {
		mark = log.KnownWrites(token)
	}
	if mark.IsZero() {
		c.reads.Submit(v, r)
		return
	}
	s := &storesRead{c: c, log: log, request: r}
	s.kept.keep(r)
	id, ok := c.node.Waiters.Add(s, len(s.kept.mem))
	if !ok {
		c.node.Refuse(r, op.ErrOverloaded)
		return
	}
	c.node.Timers.Set(id, inflight.WakeDeadline, lagsAfter)
	if outcome := log.Await(mark, s, id); outcome != replog.Pending {
		s.Decided(id, outcome)
	}
}

// Decided implements replog.Waiter.
func (s *storesRead) Decided(id uint64, _ replog.Outcome) {
	if c := s.c; c.node.Waiters.Remove(id) {
		s.kept.giveTo(s.request)
		c.reads.Submit(c.node.View(), s.request)
	}
}

// Wake implements inflight.Waiter.
func (s *storesRead) Wake(id uint64, _ inflight.Reason) {
	s.log.Abandon(s, id)
	s.Decided(id, replog.Void)
}

// These methods of inflight.Waiter have nothing to do, because no other node takes part.

func (*storesRead) Receive(uint64, ring.NodeID, *wire.Message) {}
func (*storesRead) Lost(uint64, ring.NodeID)                   {}
