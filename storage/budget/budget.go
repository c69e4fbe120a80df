// Package budget keeps the memory of the process within a limit. Code that is about to allocate for a
// request reserves the bytes first, and waits or fails if they do not fit.
//
// Nothing is ever released. A request's bytes pass through many owners: the engine, messages, replies,
// sockets. So the budget does not follow them, but asks the runtime how large the heap is. A reservation
// fits if the heap, the promises of recent reservations and the new bytes stay below the room. A promise
// shrinks as the process allocates, and fades with time, because reservations are estimates. Before a
// reservation fails, the garbage is collected.
//
// Large reservations leave an eighth of the room to small ones. Most small ones only draw on a credit, which
// costs an atomic addition. Requests below Small reserve nothing, so they go on when memory is short.
//
// There is one budget, because there is one heap. Without Set it has no limit. All functions may be
// called concurrently.
package budget

import (
	"context"
	"errors"
	"math"
	"runtime"
	"runtime/metrics"
	"sync"
	"sync/atomic"
	"time"

	"kvstore/storage/recycle"
)

const (
	// Small is the size in bytes below which callers need not reserve.
	Small = 2 << 10
	// Large is the size from which a reservation is a promise, and may sleep.
	Large = 256 << 10
	// Patience is how long a request waits for memory.
	Patience = 5 * time.Second
	// RetryAfter is the pause between its attempts.
	RetryAfter = 20 * time.Millisecond

	// maxCredit bounds what is reserved between two looks at the heap.
	maxCredit = 4 << 20
	// halfLife is that of a promise. After fadedAfter, a thirtieth of it is left.
	halfLife   = 50 * time.Millisecond
	fadedAfter = 5 * halfLife
	// collectRest is the least ratio of pause to work for the collections that reservations cause.
	collectRest = 3
)

// Errors of reservations. Nothing was done for the request.
var (
	// ErrShort: the request may succeed later.
	ErrShort = errors.New("the node is short of memory (server.memory_budget)")
	// ErrTooLarge: it would not fit even into an idle node.
	ErrTooLarge = errors.New("the request needs more memory than server.memory_budget allows")
)

// ledger decides on reservations.
type ledger struct {
	room    func() int64
	heap    func() (used, allocated int64) // the second one counts from the start
	collect func()

	credit  atomic.Int64 // bytes that small reservations may take without a look at the heap
	shortAt atomic.Int64 // Unix nanoseconds of the last ErrShort
	// collecting says that a forced collection holds mu, or is about to.
	collecting atomic.Bool

	mu          sync.Mutex // guards the rest
	promised    float64
	live        int64     // the heap after the last forced collection
	allocated   int64     // at the last look
	lookedAt    time.Time // of the last look
	collectFrom time.Time // before which no collection is forced
}

var process atomic.Pointer[ledger]

// Set limits the process. room returns the bytes that the heap and the stacks may take at present; nil
// lifts the limit.
func Set(room func() int64) {
	if room == nil {
		process.Store(nil)
		return
	}
	process.Store(&ledger{room: room, heap: Heap, collect: collect})
}

func collect() {
	recycle.Drop()
	runtime.GC()
}

// Heap returns the bytes of all objects and stacks, garbage included, and all bytes allocated so far.
func Heap() (used, allocated int64) {
	s := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}, {Name: "/memory/classes/heap/stacks:bytes"}, {Name: "/gc/heap/allocs:bytes"}}
	metrics.Read(s)
	return int64(s[0].Value.Uint64() + s[1].Value.Uint64()), int64(s[2].Value.Uint64())
}

// Room returns the bytes that the heap may take.
func Room() int64 {
	if l := process.Load(); l != nil {
		return l.room()
	}
	return math.MaxInt64
}

// TryReserve reserves n bytes that the caller is about to allocate. It never sleeps, but may wait for a
// collection of garbage.
func TryReserve(n int) error {
	if l := process.Load(); l != nil && (n >= Large || l.credit.Add(-int64(n)) < 0) {
		_, err := l.decide(int64(n), true)
		return err
	}
	return nil
}

// Poll is TryReserve for an event loop, which repeats it after RetryAfter. It returns ErrShort in place of
// waiting for a collection, which takes so long on a busy machine that the node would seem to hang.
func Poll(n int) error {
	l := process.Load()
	if l == nil || n < Large && l.credit.Add(-int64(n)) >= 0 {
		return nil
	}
	if l.collecting.Load() {
		return ErrShort
	}
	_, err := l.decide(int64(n), false)
	return err
}

// Reserve is TryReserve that sleeps for a moment if only recent promises are in the way of a large
// reservation. So the steps of one request do not refuse each other.
func Reserve(n int) error {
	l := process.Load()
	if l == nil || n < Large {
		return TryReserve(n)
	}
	for began := time.Now(); ; time.Sleep(RetryAfter) {
		if soon, err := l.decide(int64(n), true); !soon || time.Since(began) > fadedAfter {
			return err
		}
	}
}

// Await is TryReserve that waits up to Patience, or until ctx ends.
func Await(ctx context.Context, n int) error {
	return Retry(ctx, func() error { return TryReserve(n) })
}

// AwaitMore is Await for a request that holds some bytes already. It does not wait for memory that only the end of that
// request could free.
func AwaitMore(ctx context.Context, held, n int) error {
	if int64(held+n) <= Room() {
		return Await(ctx, n)
	}
	if Reserve(n) != nil {
		return ErrTooLarge
	}
	return nil
}

// Retry calls try until it returns something else than ErrShort, for up to Patience or until ctx ends.
func Retry(ctx context.Context, try func() error) error {
	err := try()
	for began := time.Now(); errors.Is(err, ErrShort) && time.Since(began) < Patience && ctx.Err() == nil; err = try() {
		time.Sleep(RetryAfter)
	}
	return err
}

// Short returns ErrShort, and notes it for ShortWithin. It is for callers that keep to a share of Room.
func Short() error {
	if l := process.Load(); l != nil {
		l.shortAt.Store(time.Now().UnixNano())
	}
	return ErrShort
}

// ShortWithin reports whether a reservation has got ErrShort within some time.
func ShortWithin(d time.Duration) bool {
	l := process.Load()
	return l != nil && time.Now().UnixNano()-l.shortAt.Load() < int64(d)
}

// decide looks at the heap. soon says that the reservation would fit without the promises, or that the
// garbage could not be collected yet.
func (l *ledger) decide(n int64, mayWait bool) (soon bool, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	room := l.room()
	if n >= Large {
		room -= room / 8
	}
	if n > room {
		return false, ErrTooLarge
	}
	used, collected := l.look(), false
	if l.shouldCollect(used, n, room) {
		if !mayWait {
			l.collecting.Store(true)
			go l.collectFor(n, room) // ends with the collection
			return true, ErrShort
		}
		used, collected = l.collectNow(), true
	}
	left := room - used - int64(l.promised) - n
	if left < 0 {
		return !collected || used+n <= room, Short()
	}
	if n >= Large {
		l.promised += float64(n)
	} else {
		l.credit.Store(min(left/4, maxCredit))
	}
	return false, nil
}

// collectNow collects the garbage, and returns the size of the heap. The caller holds mu.
func (l *ledger) collectNow() int64 {
	l.collecting.Store(true)
	defer l.collecting.Store(false)
	began := time.Now()
	l.collect()
	l.collectFrom = time.Now().Add(max(collectRest*time.Since(began), RetryAfter/2))
	l.live = l.look()
	return l.live
}

// collectFor collects the garbage for a Poll of n bytes, and notes if memory is short for them even then.
func (l *ledger) collectFor(n, room int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.collectNow()+n > room {
		_ = Short() // the caller of Poll has its error
	}
}

// shouldCollect reports whether garbage may be in the way. Collections leave time for requests, unless the
// heap is above the room and still grows: the runtime's own limit gives way on a busy machine.
func (l *ledger) shouldCollect(used, n, room int64) bool {
	if used > max(room, l.live)+room/8 {
		return true
	}
	wanted := int64(l.promised) + n
	return used+wanted > room && wanted <= room && !time.Now().Before(l.collectFrom)
}

// look returns the size of the heap, and takes what was allocated meanwhile off the promises. The caller
// holds mu.
func (l *ledger) look() int64 {
	used, allocated := l.heap()
	now := time.Now()
	if l.promised > 0 {
		l.promised = max(l.promised*math.Exp2(-float64(now.Sub(l.lookedAt))/float64(halfLife))-float64(allocated-l.allocated), 0)
	}
	l.allocated, l.lookedAt = allocated, now
	return used
}
