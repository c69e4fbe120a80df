package replica

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"kvstore/storage/calendar"
)

// expiring contains the deadlines of the keys of one slot. So a replica knows the number of living
// keys at any moment, without reading them again.
//
// A row covers a range of seconds, and counts the keys whose deadlines are in it. Rows cover one
// second until there are too many; see calendar.Join. The keys of a row count as living until its last
// second is over. Its count is negative while replaced keys are not counted yet: see CountSlot.
//
// The memory of a slot does not grow with its keys. In exchange, with many different deadlines a
// key may count too long, by some hundredths of its time to live.
type expiring struct {
	mu     sync.Mutex
	rows   []calendar.Row // guarded by mu; sorted by time
	passed uint32         // guarded by mu; the last second whose keys were removed
	// next is the last second of the first row, or 0 if there is none. It changes under mu.
	next atomic.Uint32
}

// noteNext updates next. The caller holds mu.
func (e *expiring) noteNext() {
	next := uint32(0)
	if len(e.rows) > 0 {
		next = e.rows[0].Last
	}
	if next != e.next.Load() {
		e.next.Store(next)
	}
}

// second returns the first Unix second at which a deadline in Unix milliseconds has passed.
func second(deadline int64) uint32 {
	return uint32(min((max(deadline, 1)-1)/1000+1, math.MaxUint32))
}

// find returns the index of the first row that ends at or after a second.
func (e *expiring) find(at uint32) int {
	i, _ := slices.BinarySearchFunc(e.rows, at, func(r calendar.Row, at uint32) int {
		if r.Last < at {
			return -1
		}
		return 1
	})
	return i
}

// change adds n keys with a deadline, or removes some if n is negative. It returns false if the
// deadline is over, since such keys are removed already. Expired is the second of the last call of
// expire, which skips slots that have no expired keys.
func (e *expiring) change(deadline int64, n int32, expired uint32) bool {
	at := second(deadline)
	e.mu.Lock()
	defer e.mu.Unlock()
	if len(e.rows) > 0 {
		expired = min(expired, e.rows[0].First-1)
	}
	e.passed = max(e.passed, expired)
	if at <= e.passed {
		return false
	}
	defer e.noteNext()
	i := e.find(at)
	if i == len(e.rows) || e.rows[i].First > at {
		e.rows = calendar.Join(slices.Insert(e.rows, i, calendar.Row{First: at, Last: at, Count: n}), e.passed)
		return true
	}
	if e.rows[i].Count += n; e.rows[i].Count == 0 {
		e.rows = slices.Delete(e.rows, i, i+1)
	}
	return true
}

// load replaces all rows by stored ones, and returns how many of their keys have not expired at a second.
func (e *expiring) load(rows []calendar.Row, now uint32) (keys int64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	defer e.noteNext()
	e.rows, e.passed = rows, now
	e.rows = rows[e.find(now+1):]
	for _, r := range e.rows {
		keys, e.passed = keys+int64(r.Count), min(e.passed, r.First-1)
	}
	return keys
}

// expire removes the keys that have expired at a second, and returns their number.
func (e *expiring) expire(now uint32) (keys int64) {
	if next := e.next.Load(); next == 0 || next > now {
		return 0 // the common case
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	defer e.noteNext()
	i := 0
	for ; i < len(e.rows) && e.rows[i].Last <= now; i++ {
		keys += int64(e.rows[i].Count)
	}
	e.rows = slices.Delete(e.rows, 0, i)
	if len(e.rows) > 0 {
		now = min(now, e.rows[0].First-1)
	}
	e.passed = max(e.passed, now)
	return keys
}

// count returns the number of keys, and the sum of the milliseconds until they expire, which is
// accurate to half a second for each.
func (e *expiring) count(nowMillis int64) (keys int64, left float64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, r := range e.rows {
		middle := (int64(r.First) + int64(r.Last) - 1) * 1000 / 2
		keys += int64(r.Count)
		left += float64(r.Count) * float64(max(middle-nowMillis, 0))
	}
	return keys, left
}

// clear removes all keys.
func (e *expiring) clear() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.rows = nil
	e.noteNext()
}
