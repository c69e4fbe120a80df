// Package outbox remembers the writes that are on their way to other data centres.
//
// A write may be acknowledged long before another data centre has it. Its request ends then, and only its keys
// stay here. So nothing that limits requests counts it.
//
// # The life of a shipment
//
// A Shipment is one write for one data centre. It is added before it is sent, and ends with the first
// acknowledgement from there. Otherwise it becomes hints, and ends once those are stored. That happens if
//
//   - it is refused, or its connection is lost,
//   - a much later shipment is acknowledged, or
//   - the data centre acknowledges nothing for long.
//
// # A full line
//
// A line is full while shipments need more than maxDelay, or more bytes are under way than it has lately carried.
// Writers keep hints instead of sending then. That bounds the memory here and in the queues of connections, and a
// key that is written again and again crosses only once.
//
// # Invariant
//
// A write that was added before Oldest is in its data centre, or has stored hints, or was passed to Options.Lost.
// Before OldestUnspread, all replicas there have it that do not hang, in place of one.
//
// All methods may be called concurrently.
package outbox

import (
	"bytes"
	"iter"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
)

// Options configure a Box. Neither function may block.
type Options struct {
	// Hint keeps a hint of a stored key, and then calls done.
	Hint func(target ring.NodeID, k replica.Key, size int, done func(isKept bool))
	// Lost is called with the token of a write that has no hint either.
	Lost func(dc string, t ring.Token)
}

// Shipment is a write for one data centre.
type Shipment struct {
	ID uint64 // of its messages
	DC string
	// Via is the only node that gets it. It is 0 if its request chooses the nodes, and repeats what they refuse.
	Via ring.NodeID
	// HintsFor are the nodes for which it becomes hints.
	HintsFor []ring.NodeID
	// Replicas is how many nodes acknowledge it, if that is known; see OldestUnspread.
	Replicas int
}

// maxHintsAtOnce bounds the shipments that one call of Expire turns into hints, to some milliseconds.
const maxHintsAtOnce = 2048

// Box has the shipments of a node.
type Box struct {
	o      Options
	lastID atomic.Uint64
	isUsed atomic.Bool

	mu    sync.Mutex
	lines map[string]*line // guarded by mu; by data centre
}

// New returns an empty box.
func New(o Options) *Box {
	b := &Box{o: o, lines: make(map[string]*line)}
	b.lastID.Store(rand.Uint64()) // a peer may still answer the process before this one
	return b
}

// NewID returns the id for a shipment for which no request waits. Package inflight has no slot for such an id.
func (b *Box) NewID() uint64 {
	n := b.lastID.Add(1)
	return n>>31<<32 | 1<<31 | n&(1<<31-1)
}

// IsUnawaited reports whether the id of a message comes from NewID.
func IsUnawaited(id uint64) bool { return id&(1<<31) != 0 }

// Add adds a shipment of some objects. It copies their keys.
func (b *Box) Add(s Shipment, objects iter.Seq2[replica.Key, []byte]) {
	e := &entry{Shipment: s, at: time.Now()}
	for k, object := range objects {
		k.Name = bytes.Clone(k.Name)
		e.keys, e.size = append(e.keys, sizedKey{k, len(object)}), e.size+entrySize+len(k.Name)+len(object)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.lines[s.DC] == nil {
		b.lines[s.DC] = &line{sent: make(map[uint64]*entry), spreading: make(map[uint64]spreading)}
		b.isUsed.Store(true)
	}
	b.lines[s.DC].add(e)
}

// IsUsed reports whether there ever was a shipment. It takes no lock.
func (b *Box) IsUsed() bool { return b.isUsed.Load() }

// IsFull reports whether the line to a data centre should get no further write now.
func (b *Box) IsFull(dc string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.lines[dc] != nil && b.lines[dc].isFull(time.Now())
}

// Arrived ends a shipment that a node of its data centre has acknowledged. It ignores other ids.
func (b *Box) Arrived(dc string, id uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	l := b.lines[dc]
	if l == nil {
		return
	}
	if e := l.sent[id]; e != nil {
		l.arrive(e, time.Now())
	}
	l.spread(id)
}

// Refused turns a shipment with a Via into hints. It ignores other ids.
func (b *Box) Refused(dc string, id uint64) {
	b.mu.Lock()
	l := b.lines[dc]
	if l == nil || l.sent[id] == nil || l.sent[id].Via == 0 {
		b.mu.Unlock()
		return
	}
	e := l.sent[id]
	l.giveUp(e)
	b.mu.Unlock()
	b.hint(e)
}

// Disconnected gives up the shipments by way of a node. Expire turns them into hints.
func (b *Box) Disconnected(id ring.NodeID) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, l := range b.lines {
		for _, e := range l.queue {
			if e.state == underWay && e.Via == id {
				l.fail(e)
			}
		}
	}
}

// Expire turns shipments into hints that will not be acknowledged. It has to be called several times a second.
func (b *Box) Expire() {
	if !b.IsUsed() {
		return
	}
	var failed []*entry
	b.mu.Lock()
	for _, l := range b.lines {
		l.expire(time.Now())
		n := min(len(l.failed), maxHintsAtOnce)
		failed = append(failed, l.failed[:n]...)
		clear(l.failed[:n])
		l.failed = l.failed[n:]
	}
	b.mu.Unlock()
	for _, e := range failed {
		b.hint(e)
	}
}

// hint keeps the hints of a shipment, and ends it with the last one.
func (b *Box) hint(e *entry) {
	var left atomic.Int64
	left.Store(int64(len(e.keys)*len(e.HintsFor)) + 1)
	countDown := func() {
		if left.Add(-1) == 0 {
			b.mu.Lock()
			defer b.mu.Unlock()
			b.lines[e.DC].end(e)
		}
	}
	defer countDown()
	for _, k := range e.keys {
		for _, target := range e.HintsFor {
			b.o.Hint(target, k.key, k.size, func(isKept bool) {
				if !isKept {
					b.o.Lost(e.DC, k.key.Token)
				}
				countDown()
			})
		}
	}
}

// Oldest returns when the oldest shipment for a data centre was added, or the present time if there is none.
func (b *Box) Oldest(dc string) time.Time {
	b.mu.Lock()
	defer b.mu.Unlock()
	if l := b.lines[dc]; l != nil {
		return l.oldest(time.Now())
	}
	return time.Now()
}

// OldestUnspread is Oldest, but a shipment counts until Shipment.Replicas nodes have acknowledged it.
func (b *Box) OldestUnspread(dc string) time.Time {
	b.mu.Lock()
	defer b.mu.Unlock()
	oldest := time.Now()
	if l := b.lines[dc]; l != nil {
		oldest = l.oldest(oldest)
		for _, s := range l.spreading {
			if s.at.Before(oldest) {
				oldest = s.at
			}
		}
	}
	return oldest
}
