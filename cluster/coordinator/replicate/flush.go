package replicate

import (
	"maps"
	"sync"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
)

// A list of entries can wait for disks in two ways; see wire.Flush.
//
// With Payload.FlushIn, the replication ends only once this node and its quorum have flushed the object. They flush at
// the same time. With Payload.Flushed, it ends as usual, and a flushWatch counts the second answers of the replicas.

// awaitOwnFlush makes the replication wait for this node's disk. The caller holds mu.
func (r *Replication) awaitOwnFlush() {
	id := r.id
	r.c.node.Options.Flusher.Now(func(err error) {
		r.step(id, func() error {
			if err != nil {
				return op.ErrTimeout
			}
			r.isUnflushed = false
			return r.decide()
		})
	})
}

// isFlushInVain reports whether this node's disk holds the replication up, although another node may lead by now. That
// one can finish the run. The caller holds mu.
func (r *Replication) isFlushInVain() bool {
	return r.isUnflushed && !r.c.node.Options.Terms.At(r.to.Partition).Holds(r.payload.FlushIn)
}

// flushWatch counts the replicas that have flushed an object.
type flushWatch struct {
	view      *quorum.View
	partition ring.Partition
	tally     quorum.Tally
	since     time.Time
	then      func()
}

// flushWatches has the watches of a node, by the ID of their messages.
type flushWatches struct {
	mu   sync.Mutex
	byID map[uint64]*flushWatch // guarded by mu
}

// watchFlushes comes before the object is sent under a new id. The caller holds mu.
func (r *Replication) watchFlushes() {
	w := &flushWatch{view: r.to.View, partition: r.to.Partition, since: r.sent, then: r.payload.Flushed}
	if w.tally, _ = quorum.NewWriteTally(op.Quorum, r.to.Place()); r.local >= 0 {
		w.tally.OK = 1 << uint(r.local)
	}
	s := &r.c.flushes
	s.mu.Lock()
	defer s.mu.Unlock()
	s.byID[r.id] = w
}

// NoteFlushed takes an answer with the status wire.Flushed.
func (c *Coordinator) NoteFlushed(from ring.NodeID, id uint64) {
	if then := c.flushes.count(from, id); then != nil {
		then()
	}
}

// count returns the function of a watch that an answer completes, or nil.
func (s *flushWatches) count(from ring.NodeID, id uint64) (then func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	w := s.byID[id]
	if w == nil {
		return nil
	}
	if pos := w.view.ReplicaPosition(w.partition, from); pos >= 0 {
		w.tally.OK |= 1 << uint(pos)
	}
	if !w.tally.Met() {
		return nil
	}
	delete(s.byID, id)
	return w.then
}

// ForgetFlushes ends the watches of objects that were sent before a time.
func (c *Coordinator) ForgetFlushes(before time.Time) {
	s := &c.flushes
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.byID, func(_ uint64, w *flushWatch) bool { return w.since.Before(before) })
}
