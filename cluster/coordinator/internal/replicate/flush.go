package replicate

import (
	"math/bits"

	"kvstore/cluster/flush"
	"kvstore/cluster/op"
	"kvstore/cluster/rpc/wire"
)

// An object leaves before this node has flushed it; see package flush. So the local copy counts only after that flush,
// like any other one, and a slow disk here delays no write that other replicas can complete.
//
// A node that gets replies with such an object cannot know that its copy completes the quorum. The message has the
// flag wire.Unflushed, and wire.Vouched follows as soon as no further copy is missing.

// unflushedPosition returns the position for which the local copy waits before it counts, or flush.None. The only
// replica counts at once, so that the next write of its key can share the flush. Its reply waits instead; see
// nodestate.Node.AfterQuorum.
func (r *Replication) unflushedPosition() flush.Position {
	f, at := r.c.node.Options.Flusher, flush.None
	isAwaited := r.payload.IsDurable || f.IsAlways() && !r.to.IsAlone()
	if r.local >= 0 && isAwaited {
		at = f.Now()
	}
	if f.Has(at) {
		return flush.None
	}
	return at
}

// isUnflushed reports whether the local copy waits for the disk. The caller holds mu.
func (r *Replication) isUnflushed() bool { return r.unflushed > flush.None }

// Flushed implements flush.Waiter.
func (r *Replication) Flushed(id uint64, err error) {
	r.step(id, func() error {
		if err != nil {
			return op.ErrTimeout
		}
		r.unflushed = flush.None
		return r.decide()
	})
}

// counted returns the positions whose copies count. The caller holds mu.
func (r *Replication) counted() uint64 {
	if r.isUnflushed() && r.local >= 0 {
		return r.tally.OK &^ (1 << uint(r.local))
	}
	return r.tally.OK
}

// markReplies comes before a message leaves for a position. The caller holds mu.
func (r *Replication) markReplies(m *wire.Message, pos int) {
	if m.Flags &^= wire.Unflushed; m.Origin != 0 && r.isUnflushed() {
		m.Flags, r.unvouched = m.Flags|wire.Unflushed, r.unvouched|1<<uint(pos)
	}
}

// vouch tells the nodes with replies whose copies complete the quorum. The caller holds mu.
func (r *Replication) vouch() {
	if r.unvouched == 0 {
		return
	}
	n, agreed := r.c.node, r.counted()&^r.differs&^r.assigned.ByFallbacks()
	for set := r.unvouched; set != 0; set &= set - 1 {
		pos := bits.TrailingZeros64(set)
		if bit := uint64(1) << uint(pos); r.tally.MetBy(agreed | bit) {
			m := n.GetMessage()
			m.Kind, m.ID, m.Status = wire.ReplicateAck, r.id, wire.Vouched
			if n.Send(r.to.View.IDAt(r.to.Partition, pos), r.to.View, m) == nil {
				r.unvouched &^= bit
			}
			n.PutMessage(m)
		}
	}
}

// recallReplies follows a success. A node that has got no wire.Vouched still needs its replies.
func (r *Replication) recallReplies() {
	if r.to.OriginPos >= 0 && r.unvouched>>uint(r.to.OriginPos)&1 != 0 {
		r.to.OriginPos = -1
	}
	for i := range r.payload.Replies {
		if l := &r.payload.Replies[i]; l.Delivered && r.unvouched>>uint(l.Pos)&1 != 0 {
			l.Delivered = false
		}
	}
}
