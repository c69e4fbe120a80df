package coordinator

import (
	"slices"
	"sync"
	"sync/atomic"

	"kvstore/cluster/internal/invariant"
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
func (n *nodeState) SetNotifies(classes op.EventClass) { n.changes.classes.Store(uint32(classes)) }

func (n *nodeState) Notifies() op.EventClass { return op.EventClass(n.changes.classes.Load()) }

// BeginChange queues a change, which EndChange must end. The caller holds the key's lock.
func (n *nodeState) BeginChange(k replica.Key, by Writer) *Change {
	k.Name = slices.Clone(k.Name)
	change := &Change{Key: k, Writer: by}
	s := &n.changes.shards[uint64(k.Token)%uint64(len(n.changes.shards))]
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.queues == nil {
		s.queues = make(map[ring.Token][]*Change)
	}
	s.queues[k.Token] = append(s.queues[k.Token], change)
	return change
}

// EndChange reports a change, if it was stored, as soon as the earlier ones of its key are reported.
func (n *nodeState) EndChange(change *Change, stored bool) {
	token := change.Key.Token
	s := &n.changes.shards[uint64(token)%uint64(len(n.changes.shards))]
	s.mu.Lock()
	defer s.mu.Unlock()
	if invariant.Enabled && change.ended {
		panic("nodestate: a change ends twice")
	}
	change.ended, change.stored = true, stored
	queue := s.queues[token]
	for ; len(queue) > 0 && queue[0].ended; queue = queue[1:] {
		if queue[0].stored {
			n.Options.Changed(queue[0])
		}
	}
	if s.queues[token] = queue; len(queue) == 0 {
		delete(s.queues, token)
	}
}

// noteChange prepares the report of a run that has an effect. expired is Change.Expired. The caller holds
// the key's lock.
func (w *writeOp) noteChange(expired bool) {
	events := w.call.AllEvents()
	wanted := len(events) > 0 || expired || w.call.Notifies&op.EventChange != 0
	if w.change == nil && wanted {
		w.change = w.c.node.BeginChange(w.To.Key, w.Writer())
		w.To.OriginPos = -1 // the reply follows the report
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
		w.c.node.EndChange(w.change, w.wrote || w.err == nil)
		w.change = nil
	case w.c.node.Notifies()&op.EventChange == 0, w.idle, w.nested:
	case w.wrote, w.outcome == runStored && w.err == nil: // changes became wanted after the run
		w.c.node.Options.Changed(&Change{Key: w.To.Key, Writer: w.Writer()})
	}
}

// reported reports whether every quorum read meets the object once its soft primary has reported the
// write. That does not hold for repairs, for unacknowledged objects and across data centres.
func (t *mergeTask) reported() bool {
	return t.flags&(wire.Repair|wire.NoAck) == 0 && t.v.Placements[t.v.Ring.PartitionOf(t.key.Token)].NumDCs <= 1
}

// ClientOf returns Request.Client of a forwarded write that has no answer yet, or 0.
func (c *writeCoordinator) ClientOf(request uint64) uint64 {
	if f, ok := c.node.Waiters.Find(request).(*forwardOp); ok {
		f.mu.Lock()
		defer f.mu.Unlock()
		if f.id == request {
			return f.req.Client
		}
	}
	return 0
}

// IsFirst reports whether this node is the first replica of a key that can be reached.
func (n *nodeState) IsFirst(token ring.Token) bool {
	v := n.View()
	if v == nil || v.Ring.EffectiveN() == 0 {
		return false
	}
	p := v.Ring.PartitionOf(token)
	usable, _, _ := v.Survey(p)
	return v.Local[p] >= 0 && first(usable, usable) == int(v.Local[p])
}
