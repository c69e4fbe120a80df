package inflight

import (
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"

	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/storage/invariant"
)

// Waiter is a request that waits for other nodes. Its methods are called from any goroutine, even
// after the waiter was removed. So they compare id with the current one.
type Waiter interface {
	Receive(id uint64, from ring.NodeID, m *wire.Message)
	// Lost says that the connection to a node broke. Messages sent there may have arrived or not.
	// No answer will come.
	Lost(id uint64, node ring.NodeID)
	// Wake is called when a timer of the waiter fires.
	Wake(id uint64, why Reason)
}

// MaxRequests bounds the requests that wait at a node. At 200,000 requests a second that is a second
// of work, the default timeout of writes. MaxBytes bounds the memory that they hold: keys,
// arguments, objects that await acknowledgements, and answers to be merged.
const (
	MaxRequests = 1 << 18
	MaxBytes    = 256 << 20
	// maxLargeBytes bounds the memory of large requests: two of the largest values, and their
	// copies.
	maxLargeBytes = 2 << 30
)

// BusyAbove is the number of waiting requests from which more at once bring nothing.
const BusyAbove = 512

// Table finds waiters by the ids in their messages. It is a slab whose slots count their uses, so
// that a late answer to an earlier user of a slot is recognised. The counts begin at random, because a
// peer can answer a request of the process before this one over its new connection.
type Table struct {
	mu     sync.Mutex
	slots  []slot      // guarded by mu
	free   []uint32    // guarded by mu
	bytes  int64       // guarded by mu: held by requests that are not large
	large  int64       // guarded by mu: held by large requests
	closed bool        // guarded by mu: no more requests may wait
	full   atomic.Bool // no request may begin; it changes under mu
}

type slot struct {
	uses   uint32
	size   int // in bytes
	w      Waiter
	memory any // w, or the request in which it lies
}

// Add returns an id for w, which holds size bytes. ok is false if too many requests wait, and after
// Close. A request that exceeds the bound by itself is admitted while the bound is not reached.
func (p *Table) Add(w Waiter, size int) (id uint64, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.full.Load() || size > op.Large && p.large >= maxLargeBytes {
		return 0, false
	}
	return p.addLocked(w, w, size)
}

// AddBegun is Add for a request that was admitted before. Refusing it now would leave its outcome
// unknown. So the bound can be exceeded, at most by the requests that package replica lets wait.
func (p *Table) AddBegun(w Waiter, size int) (id uint64, ok bool) { return p.AddWithin(w, w, size) }

// AddWithin is AddBegun for a waiter that lies in the memory of a larger request; see Prefetch.
func (p *Table) AddWithin(memory any, w Waiter, size int) (id uint64, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.addLocked(memory, w, size)
}

// addLocked is Add without a bound. The caller holds mu.
func (p *Table) addLocked(memory any, w Waiter, size int) (id uint64, ok bool) {
	if p.closed {
		return 0, false
	}
	var i uint32
	if n := len(p.free); n > 0 {
		i = p.free[n-1]
		p.free = p.free[:n-1]
	} else {
		i = uint32(len(p.slots))
		p.slots = append(p.slots, slot{uses: rand.Uint32() >> 1})
	}
	s := &p.slots[i]
	s.uses++
	if s.uses == 0 {
		s.uses = 1 // an id is never zero
	}
	s.memory, s.w, s.size = memory, w, size
	p.resized(0, size)
	return uint64(s.uses)<<32 | uint64(i), true
}

// Find returns the waiter with an id, nil if it does not wait any more.
func (p *Table) Find(id uint64) Waiter {
	p.mu.Lock()
	defer p.mu.Unlock()
	if s := p.slotOf(id); s != nil {
		return s.w
	}
	return nil
}

// dropEnded removes the timers of requests that have ended, which nearly all have, and returns the rest.
func (p *Table) dropEnded(timers []timerEntry) []timerEntry {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.DeleteFunc(timers, func(e timerEntry) bool { return p.slotOf(e.id) == nil })
}

// slotOf returns the slot of a request, nil if it does not wait any more. The caller holds mu.
func (p *Table) slotOf(id uint64) *slot {
	if i := uint32(id); int(i) < len(p.slots) && p.slots[i].uses == uint32(id>>32) && p.slots[i].w != nil {
		return &p.slots[i]
	}
	return nil
}

// Prefetch passes the memory of the requests with these ids to load, which must not block.
func (p *Table) Prefetch(ids []uint64, load func(memory any)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, id := range ids {
		if s := p.slotOf(id); s != nil {
			load(s.memory)
		}
	}
}

// Remove frees an id. It returns false if the id was free already.
func (p *Table) Remove(id uint64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	i, s := uint32(id), p.slotOf(id)
	if s == nil {
		return false
	}
	s.memory, s.w = nil, nil
	p.free = append(p.free, i)
	p.resized(s.size, 0)
	return true
}

// Grow adds to the size of a request that waits.
func (p *Table) Grow(id uint64, size int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if s := p.slotOf(id); s != nil {
		p.resized(s.size, s.size+size)
		s.size += size
	}
}

// resized notes that the size of a request has changed; 0 stands for no request. The caller holds
// mu.
func (p *Table) resized(from, to int) {
	*p.account(from) -= int64(from)
	*p.account(to) += int64(to)
	n := len(p.slots) - len(p.free)
	if invariant.Enabled && n == 0 && p.bytes|p.large != 0 {
		panic("inflight: bytes are counted although no request waits")
	}
	full := p.bytes >= MaxBytes || n >= MaxRequests
	if full != p.full.Load() {
		p.full.Store(full)
	}
}

// account returns the counter for a request of a size. The caller holds mu.
func (p *Table) account(size int) *int64 {
	if size > op.Large {
		return &p.large
	}
	return &p.bytes
}

// Close refuses all further requests, because no timer would end them.
func (p *Table) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
}

// All returns all waiters and their ids.
func (p *Table) All() (ids []uint64, ws []Waiter) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i := range p.slots {
		if w := p.slots[i].w; w != nil {
			ids = append(ids, uint64(p.slots[i].uses)<<32|uint64(i))
			ws = append(ws, w)
		}
	}
	return ids, ws
}

// Count returns the number of requests that wait.
func (p *Table) Count() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.slots) - len(p.free)
}

// IsFull reports whether no request may begin.
func (p *Table) IsFull() bool { return p.full.Load() }

// Wake wakes a request, if it still waits.
func (p *Table) Wake(id uint64, why Reason) {
	if w := p.Find(id); w != nil {
		w.Wake(id, why)
	}
}

// WakeAll wakes all requests.
func (p *Table) WakeAll(why Reason) {
	ids, ws := p.All()
	for i, w := range ws {
		w.Wake(ids[i], why)
	}
}

// Lost tells all requests that the connection to a node broke.
func (p *Table) Lost(node ring.NodeID) {
	ids, ws := p.All()
	for i, w := range ws {
		w.Lost(ids[i], node)
	}
}
