package reads

import (
	"bytes"
	"sync"
	"time"

	"kvstore/cluster/flush"
	"kvstore/cluster/liveness"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// heldReplies has the replies that have come with objects, until they count. For that this node must have flushed the
// object. After the flag wire.Unflushed, its sender must also have sent wire.Vouched, which may come first.
type heldReplies struct {
	mu sync.Mutex
	// A write that fails leaves its entry behind. So young becomes old after liveness.Limit, and old is dropped.
	young, old map[objectName]*heldReply // guarded by mu
	since      time.Time                 // guarded by mu: of young
}

// objectName is the sender of an object, and the ID of its message.
type objectName struct {
	from ring.NodeID
	id   uint64
}

// heldReply has the replies of one message. heldReplies.mu guards its fields.
type heldReply struct {
	c           *Coordinator
	name        objectName
	origin      uint64 // 0 until the object is stored
	epoch       ring.Epoch
	body, links []byte
	isFlushed   bool
	isVouched   bool
	room        [24]byte // for a short body
}

// heldReplyOf returns the entry of an object, and creates it if necessary. The caller holds heldReplies.mu.
func (c *Coordinator) heldReplyOf(name objectName) *heldReply {
	s := &c.heldReplies
	h := s.young[name]
	if h == nil {
		h = s.old[name]
	}
	if h == nil {
		h = &heldReply{c: c, name: name}
		s.young[name] = h
	}
	return h
}

// age drops the entries for which no request waits any more.
func (s *heldReplies) age(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now.Sub(s.since) > liveness.Limit {
		s.young, s.old, s.since = make(map[objectName]*heldReply), s.young, now
	}
}

// giveReplies completes the requests whose replies have come with a stored object, once the disk has a position.
func (t *mergeTask) giveReplies(at flush.Position) {
	c, flusher := t.c, t.c.node.Options.Flusher
	isFlushed := flusher.Has(at)
	if isFlushed && !t.awaitsVouch {
		c.writes.CompleteForwarded(t.origin, t.body, t.links, t.epoch)
		return
	}
	c.heldReplies.mu.Lock()
	h := &heldReply{c: c, isVouched: true}
	if t.awaitsVouch {
		h = c.heldReplyOf(objectName{t.from, t.id})
	}
	defer h.unlock()
	if h.origin != 0 {
		return // the message is a duplicate
	}
	h.origin, h.epoch, h.body, h.isFlushed = t.origin, t.epoch, append(h.room[:0], t.body...), isFlushed
	if t.origin == wire.Several {
		h.links = bytes.Clone(t.links)
	}
	if !isFlushed {
		flusher.Await(at, flush.Urgent, h, 0)
	}
}

// Flushed implements flush.Waiter.
func (h *heldReply) Flushed(_ uint64, err error) {
	h.c.heldReplies.mu.Lock()
	h.isFlushed = err == nil
	h.unlock()
}

// NoteVouched takes a message with the status wire.Vouched.
func (c *Coordinator) NoteVouched(from ring.NodeID, id uint64) {
	c.heldReplies.mu.Lock()
	h := c.heldReplyOf(objectName{from, id})
	h.isVouched = true
	h.unlock()
}

// unlock unlocks heldReplies.mu, and gives the replies if they count now.
func (h *heldReply) unlock() {
	s, counts := &h.c.heldReplies, h.isFlushed && h.isVouched
	if counts {
		delete(s.young, h.name)
		delete(s.old, h.name)
	}
	if s.mu.Unlock(); counts {
		h.c.writes.CompleteForwarded(h.origin, h.body, h.links, h.epoch)
	}
}
