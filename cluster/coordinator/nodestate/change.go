package nodestate

import (
	"slices"
	"sync"
	"sync/atomic"

	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/storage/invariant"
)

// Change is a write of a key that this node has run as the soft primary. Options.Changed gets it
// when the write ends, before the client's reply. So a quorum read that follows sees the write,
// unless it has ended in a timeout.
type Change struct {
	Key    replica.Key
	Events []string // see inflight.Call.Notify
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
func (n *Node) SetNotifies(classes op.EventClass) { n.changes.classes.Store(uint32(classes)) }

// Notifies returns the value of the last SetNotifies.
func (n *Node) Notifies() op.EventClass { return op.EventClass(n.changes.classes.Load()) }

// BeginChange queues a change, which EndChange must end. The caller holds the key's lock.
func (n *Node) BeginChange(k replica.Key, by Writer) *Change {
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
func (n *Node) EndChange(change *Change, stored bool) {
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
