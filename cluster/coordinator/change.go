package coordinator

import (
	"slices"
	"sync"
	"sync/atomic"

	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// Change is a write of a key that this node has run as the soft primary. Options.Changed gets it
// when the write ends, before the client's reply. So a quorum read that follows sees the write,
// unless it has ended in a timeout.
type Change struct {
	Key    replica.Key
	Events []string // see Call.Notify
	Writer Writer
	// Expired says that the write has replaced a value whose deadline had passed, before any node
	// reported that.
	Expired bool

	ended, stored bool
}

// Writer identifies the client of a write.
type Writer struct {
	Node    ring.NodeID // the client's node
	Client  uint64      // Request.Client, if it is known here
	Request uint64      // otherwise the ID of the forwarded request; see ClientOf
}

// changes reports the changes of each key in the order in which they were stored. Writes may end
// in another order, because their acknowledgements arrive on several event loops.
type changes struct {
	classes atomic.Uint32 // the EventClass of SetNotifies
	shards  [64]struct {
		mu     sync.Mutex
		queues map[ring.Token][]*Change // guarded by mu
	}
}

// SetNotifies says which events are wanted. Writes are reported only if they have such an event, or
// with EventChange.
func (c *Coordinator) SetNotifies(classes op.EventClass) { c.changes.classes.Store(uint32(classes)) }

func (c *Coordinator) notifies() op.EventClass { return op.EventClass(c.changes.classes.Load()) }

// beginChange queues a change, which endChange must end. The caller holds the key's lock.
func (c *Coordinator) beginChange(k replica.Key, by Writer) *Change {
	k.Name = slices.Clone(k.Name)
	change := &Change{Key: k, Writer: by}
	s := &c.changes.shards[uint64(k.Token)%uint64(len(c.changes.shards))]
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.queues == nil {
		s.queues = make(map[ring.Token][]*Change)
	}
	s.queues[k.Token] = append(s.queues[k.Token], change)
	return change
}

// endChange reports a change, if it was stored, as soon as the earlier ones of its key are reported.
func (c *Coordinator) endChange(change *Change, stored bool) {
	token := change.Key.Token
	s := &c.changes.shards[uint64(token)%uint64(len(c.changes.shards))]
	s.mu.Lock()
	defer s.mu.Unlock()
	change.ended, change.stored = true, stored
	queue := s.queues[token]
	for ; len(queue) > 0 && queue[0].ended; queue = queue[1:] {
		if queue[0].stored {
			c.o.Changed(queue[0])
		}
	}
	if s.queues[token] = queue; len(queue) == 0 {
		delete(s.queues, token)
	}
}

// writer returns the client of the write.
func (w *writeOp) writer() Writer {
	if w.req != nil {
		return Writer{Node: w.c.o.Self, Client: w.req.Client}
	}
	return Writer{Node: w.origin, Request: w.originID}
}

// noteChange prepares the report of a run that has an effect. expired is Change.Expired. The caller holds
// the key's lock.
func (w *writeOp) noteChange(expired bool) {
	events := w.call.AllEvents()
	wanted := len(events) > 0 || expired || w.call.Notifies&op.EventChange != 0
	if w.change == nil && wanted {
		w.change = w.c.beginChange(w.key, w.writer())
		w.originPos = -1 // the reply follows the report
	}
	if w.change != nil {
		w.change.Events, w.change.Expired = events, expired
	}
}

// reportChange reports a write that has ended.
func (w *writeOp) reportChange() {
	switch {
	case w.change != nil:
		w.change.Expired = w.change.Expired && w.err == nil
		w.c.endChange(w.change, w.wrote || w.err == nil)
		w.change = nil
	case w.c.notifies()&op.EventChange == 0, w.idle, w.role == forBranch, w.op == op.Transaction: // branches report by themselves
	case w.wrote, w.outcome == runStored && w.err == nil: // changes became wanted after the run
		w.c.o.Changed(&Change{Key: w.key, Writer: w.writer()})
	}
}

// reported reports whether every quorum read meets the object once its soft primary has reported the
// write. That does not hold for repairs, for unacknowledged objects and across data centres.
func (t *mergeTask) reported() bool {
	return t.flags&(wire.Repair|wire.NoAck) == 0 && t.v.placements[t.v.ring.PartitionOf(t.key.Token)].ndcs <= 1
}

// ClientOf returns Request.Client of a forwarded write that has no answer yet, or 0.
func (c *Coordinator) ClientOf(request uint64) uint64 {
	if f, ok := c.pending.find(request).(*forwardOp); ok {
		f.mu.Lock()
		defer f.mu.Unlock()
		if f.id == request {
			return f.req.Client
		}
	}
	return 0
}

// IsFirst reports whether this node is the first replica of a key that can be reached.
func (c *Coordinator) IsFirst(token ring.Token) bool {
	v := c.view.Load()
	if v == nil || v.ring.EffectiveN() == 0 {
		return false
	}
	p := v.ring.PartitionOf(token)
	usable, _, _ := v.survey(p)
	return v.local[p] >= 0 && first(usable, usable) == int(v.local[p])
}
