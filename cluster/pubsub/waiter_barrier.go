package pubsub

import "slices"

// HasWaiters reports whether a client of any node is in a queue.
func (h *Hub) HasWaiters() bool { return h.queues.Load() > 0 }

// Awaited is a key on which clients wait.
type Awaited struct {
	DB     uint8
	Key    string
	Sorted bool
}

// maxAwaited bounds the result of AppendAwaited, which grows with a chain of moves.
const maxAwaited = 64

// AppendAwaited appends the keys whose waiting clients can change a key, unless dst has them: the
// key itself, and the lists from which they move items there, directly or not.
func (h *Hub) AppendAwaited(dst []Awaited, db uint8, key []byte) []Awaited {
	q := QueueOf(db, key, false)
	if h.awaitedCount(q[:]).Load() == 0 {
		return dst
	}
	h.mu.RLock()
	defer h.mu.RUnlock()
	add := func(a Awaited) {
		q := a.queue()
		if len(dst) < maxAwaited && h.topics[waiters][string(q[:])] != nil && !slices.Contains(dst, a) {
			dst = append(dst, a)
		}
	}
	add(Awaited{db, string(key), true})
	add(Awaited{db, string(key), false})
	for next := len(dst); ; next++ {
		for _, source := range h.sources[q] {
			add(Awaited{db, source, false})
		}
		if next == len(dst) {
			return dst
		}
		q = dst[next].queue()
	}
}

func (a Awaited) queue() Queue { return QueueOf(a.DB, []byte(a.Key), a.Sorted) }

// AnnounceMove tells all nodes, until Leave, that a client will move an item of the list source to
// another one. It does nothing above the limit of interest.
func (h *Hub) AnnounceMove(w *Waiter, source []byte, to Queue) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if name := string(to[:]) + string(source); h.admits(0, SizeOf(name), maxWaiting) {
		w.move = h.open(moves, name)
		h.setLocal(w.move, interest{clients: w.move.local.clients + 1})
	}
}

// indexMove adds a topic of the kind moves to Hub.sources, or removes it. The caller holds mu.
func (h *Hub) indexMove(t *topic, added bool) {
	to, source := Queue([]byte(t.name)), t.name[len(Queue{}):]
	if added {
		h.sources[to] = append(h.sources[to], source)
		return
	}
	h.sources[to] = slices.DeleteFunc(h.sources[to], func(s string) bool { return s == source })
	if len(h.sources[to]) == 0 {
		delete(h.sources, to)
	}
}

// Barrier is a place behind the present clients of a queue. It delays no later client, and other
// nodes do not know of it.
type Barrier struct {
	hub    *Hub
	topic  *topic
	since  uint64
	wake   func()
	number uint64 // rises with each barrier of the topic
}

// NewBarrier returns a barrier that must be closed. wake is called when the key is written or the
// first client leaves; as with Wait, a call can be lost.
func (h *Hub) NewBarrier(a Awaited, wake func()) *Barrier {
	q := a.queue()
	h.mu.Lock()
	defer h.mu.Unlock()
	b := &Barrier{hub: h, topic: h.topics[waiters][string(q[:])], since: h.lastSince + 1, wake: wake}
	if b.topic == nil {
		b.topic = new(topic)
	}
	b.number = b.topic.lastBarrier.Add(1)
	b.topic.barriers = append(b.topic.barriers, b)
	return b
}

// Latest comes before a look at the key, and names the barriers that exist by then.
func (b *Barrier) Latest() uint64 { return b.topic.lastBarrier.Load() }

// FoundEmpty says that a look has found the key empty, which ends the wait at the barriers up to latest. Otherwise
// the first command to go on could refill the key, and the others would pass one for each pop.
func (b *Barrier) FoundEmpty(latest uint64) { b.topic.emptyFor.Store(latest) }

// Reached reports whether the key has been empty, or all clients before the barrier have left, except those of
// silent nodes.
func (b *Barrier) Reached() bool {
	if b.number <= b.topic.emptyFor.Load() {
		return true
	}
	b.hub.mu.RLock()
	defer b.hub.mu.RUnlock()
	own := b.topic.local
	return (own.clients == 0 || own.since >= b.since) && b.hub.aheadElsewhere(b.topic, b.since) == 0
}

// Close ends the calls of wake.
func (b *Barrier) Close() {
	b.hub.mu.Lock()
	defer b.hub.mu.Unlock()
	b.topic.barriers = slices.DeleteFunc(b.topic.barriers, func(other *Barrier) bool { return other == b })
}
