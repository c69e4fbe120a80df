package replica

import (
	"unsafe"

	"kvstore/cluster/ring"
	"kvstore/storage/prefetch"
)

// Prefetcher is a Store that can prefetch keys before they are read or written.
type Prefetcher interface {
	// Prefetch announces accesses to keys with these tokens. It does not block.
	Prefetch(tokens []uint64)
	// PrefetchOne announces a single access, which follows at once.
	PrefetchOne(token uint64)
}

// PrefetchOne is Prefetch for a single task or read, which the caller is about to prepare.
func (r *Replica) PrefetchOne(t ring.Token) {
	prefetch.Line(unsafe.Pointer(r.stripeOf(t)))
	if r.prefetcher != nil {
		r.prefetcher.PrefetchOne(uint64(t))
	}
}

// minSearched is the number of keys from which Prefetch has the store search for them. That is a second search for each
// key, and with fewer it has hardly any waits to overlap.
const minSearched = 4

// Prefetch announces tasks and reads of keys with these tokens. The processor loads the memory that they
// need while it works on something else. These cache lines are scattered, so each task would wait for
// several in turn; now the waits of all tasks overlap. The call is optional.
func (r *Replica) Prefetch(tokens []uint64) {
	if len(tokens) < minSearched {
		for _, t := range tokens {
			r.PrefetchOne(ring.Token(t))
		}
		return
	}
	for _, t := range tokens {
		prefetch.Line(unsafe.Pointer(r.stripeOf(ring.Token(t))))
		prefetch.Line(unsafe.Pointer(&r.deaths.horizon[ring.Token(t).Slot()]))
	}
	if r.prefetcher != nil {
		r.prefetcher.Prefetch(tokens)
	}
}

// PrefetchWrites is Prefetch for tasks with proofs, which are unlikely to read their keys.
func (r *Replica) PrefetchWrites(tokens []uint64) {
	for _, t := range tokens {
		prefetch.Line(unsafe.Pointer(r.stripeOf(ring.Token(t))))
	}
	if r.leaves != nil {
		r.leaves.PrefetchWrites(tokens)
	}
}

// prefetchAccount announces account for a key, whose record gets a head.
func (r *Replica) prefetchAccount(k Key, after *Head) {
	slot := k.Token.Slot()
	prefetch.Line(unsafe.Pointer(r.changes.of(k.Token)))
	prefetch.Line(unsafe.Pointer(&r.space.bytes.slots[slot]))
	if r.counts.prefetch(k); after.Deadline != 0 {
		weight := weightOf(k.Token, after.Bytes)
		r.dying.prefetch(slot, weight)
		r.expiring.prefetch(slot, weight)
	}
}

// prefetch announces note.
func (a *agenda) prefetch(slot ring.Slot, weight int64) {
	prefetch.Line(unsafe.Pointer(&a.first[slot]))
	if page := a.byWeight[slot/agendaSlots].Load(); page != nil && weight >= lightest {
		prefetch.Line(unsafe.Pointer(&page[slot%agendaSlots][placeOf(weight)]))
	}
}

// prefetch announces a write, which changes the count if it creates or removes the key.
func (c *counts) prefetch(k Key) {
	if t := c.dbs[k.DB%Databases].Load(); t != nil {
		prefetch.Line(unsafe.Pointer(&t.living[k.Token.Slot()]))
		if e := t.existing(k.Token.Slot()); e != nil {
			prefetch.Line(unsafe.Pointer(e))
		}
	}
}

// prefetchDeadlines announces a write that changes a deadline. Its notes follow once the store has it.
func (r *Replica) prefetchDeadlines(db uint8, slot ring.Slot) {
	prefetch.Line(unsafe.Pointer(&r.dying.first[slot]))
	prefetch.Line(unsafe.Pointer(&r.expiring.first[slot]))
	t := r.counts.dbs[db%Databases].Load()
	if t == nil || t.existing(slot) == nil {
		return
	}
	const rowsInLine = 5
	e := t.existing(slot)
	e.mu.Lock()
	for i := len(e.rows) - 1; i >= 0; i -= rowsInLine {
		prefetch.Line(unsafe.Pointer(&e.rows[i]))
	}
	e.mu.Unlock()
}
