package replica

import (
	"math"
	"math/bits"
	"sync/atomic"

	"kvstore/cluster/ring"
)

// agenda knows when the records of each slot become due for a removal, and when enough of them are due to pay for a
// scan. So the bytes that scans read follow the bytes that they free, not those that are stored.
//
// It keeps a sample. The weight of a record is its size, divided by a number between 0 and 1 that follows from its token.
// So on average one record in each n bytes weighs n or more, and a record of n bytes always does. For each power of
// two, a slot keeps the earliest time of a record with that weight. A replaced record stays noted until the next scan.
//
// Times are Unix milliseconds, and 0 is none. All methods may be called concurrently.
type agenda struct {
	byWeight [ring.Slots / agendaSlots]atomic.Pointer[[agendaSlots][weights]atomic.Int64]
	first    [ring.Slots]atomic.Int64 // of any weight
}

const (
	// The agenda tells so many weights apart, from lightest bytes on. It allocates them for agendaSlots at once.
	weights, lightest, agendaSlots = 16, 512, 16
	// urgent is a weight that pays for any scan. It has the last place to itself.
	urgent = math.MaxInt64
	// readPerFreed bounds the bytes that scans read for each byte that is due, on average.
	readPerFreed = 16
	// keyCost is the most that a scan reads for a key. Longer values lie apart from their heads.
	keyCost = 256
	// smallReplica is the cost of all slots up to which a replica scans for a single record.
	smallReplica = 64 << 20
)

// weightOf returns the weight of a record.
func weightOf(t ring.Token, bytes int64) int64 {
	const odd, precision = 0x9e3779b97f4a7c15, 20
	return bytes << precision / int64(uint64(t)*odd>>(64-precision)+1)
}

// note adds a record that is stored already.
func (a *agenda) note(slot ring.Slot, at, weight int64) {
	at = max(at, 1)
	if lowerTo(&a.first[slot], at); weight < lightest {
		return
	}
	page := &a.byWeight[slot/agendaSlots]
	if page.Load() == nil {
		page.CompareAndSwap(nil, new([agendaSlots][weights]atomic.Int64))
	}
	lowerTo(&page.Load()[slot%agendaSlots][placeOf(weight)], at)
}

// placeOf returns the index of a weight from lightest on.
func placeOf(weight int64) int {
	if weight == urgent {
		return weights - 1
	}
	return min(bits.Len64(uint64(weight/lightest)), weights-1) - 1
}

// clear forgets the records of a slot. A scan that follows notes those that stay, and later writes note themselves.
func (a *agenda) clear(slot ring.Slot) {
	a.first[slot].Store(0)
	page := a.byWeight[slot/agendaSlots].Load()
	for i := 0; page != nil && i < weights; i++ {
		page[slot%agendaSlots][i].Store(0)
	}
}

// isDue reports whether any record of a slot may be due at a time.
func (a *agenda) isDue(slot ring.Slot, at int64) bool { return isReached(&a.first[slot], at) }

// pays reports whether a slot has a due record whose weight pays for a scan of some bytes.
func (a *agenda) pays(slot ring.Slot, at, cost int64) bool {
	return a.weighs(slot, at, 2*cost/readPerFreed)
}

// weighs reports whether a slot has a due record with a weight, which is rounded down to a power of two.
func (a *agenda) weighs(slot ring.Slot, at, weight int64) bool {
	if weight < lightest {
		return a.isDue(slot, at)
	}
	page := a.byWeight[slot/agendaSlots].Load()
	for i := placeOf(weight); page != nil && i < weights; i++ {
		if isReached(&page[slot%agendaSlots][i], at) {
			return true
		}
	}
	return false
}

func isReached(t *atomic.Int64, at int64) bool {
	due := t.Load()
	return due != 0 && due <= at
}

// scanCost returns about how many bytes a scan of the heads of some slots reads, without those of expired keys.
func (r *Replica) scanCost(first, last ring.Slot) int64 {
	all, cost := r.Bytes(first, last)
	for db := range r.counts.used() {
		t := r.counts.dbs[db].Load()
		for s := int(first); t != nil && s <= int(last); s++ {
			cost += t.living[s].Load() * keyCost
		}
	}
	return min(all, cost)
}

// isSmall reports whether scans are so cheap that they need not pay.
func (r *Replica) isSmall() bool { return r.scanCost(0, ring.Slots-1) <= r.smallUpTo }
