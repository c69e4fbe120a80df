package progress

import (
	"sync"
	"sync/atomic"
	"time"

	"kvstore/cluster/coordinator/deadline"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// Host is the node of a Ticker.
type Host interface {
	// Tell queues a message. It reports whether that will arrive unless its connection ends.
	Tell(to ring.NodeID, m *wire.Message) bool
	// RoundTripTo returns the usual time of a ping.
	RoundTripTo(ring.NodeID) time.Duration
	// EndTick lets the messages leave. It returns false once the node is closed.
	EndTick() bool
}

// slack is how early a source may be served, so that many share one tick.
const slack = deadline.Every / 5

// Ticker sends the messages of a node. It has no timer while there is nothing to tell.
type Ticker struct {
	host  Host
	began time.Time
	moved atomic.Int64 // the time of the last Moved, since began; 0 for none

	mu      sync.Mutex
	sources []*source // guarded by mu
	timer   *time.Timer
	next    time.Time // guarded by mu: of the tick that is due or runs; zero for none
	ticks   bool      // guarded by mu: a tick runs
}

// source is one cause of messages.
type source struct {
	of    beater
	due   time.Time // guarded by Ticker.mu
	place int       // guarded by Ticker.mu: 1 + its index in sources, or 0
}

type beater interface {
	// beat sends the messages that are due, and reports whether more may follow.
	beat(now time.Time) (goesOn bool)
}

// New returns the ticker of a node.
func New(h Host) *Ticker { return &Ticker{host: h, began: time.Now()} }

// Moved says that something slow has got on: work that has waited for liveness.LongWait, or the wait for a verdict.
// It does not block.
func (t *Ticker) Moved() { t.moved.Store(int64(max(time.Since(t.began), 1))) }

// MovedAt returns the time of the last Moved, or the zero time.
func (t *Ticker) MovedAt() time.Time {
	if at := t.moved.Load(); at != 0 {
		return t.began.Add(time.Duration(at))
	}
	return time.Time{}
}

func (t *Ticker) add(s *source, due time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.sources = append(t.sources, s)
	s.due, s.place = due, len(t.sources)
	if !t.ticks && (t.next.IsZero() || due.Before(t.next)) {
		t.scheduleLocked(due)
	}
}

func (t *Ticker) remove(s *source) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if s.place == 0 {
		return
	}
	last := len(t.sources) - 1
	moved := t.sources[last]
	t.sources[s.place-1], moved.place = moved, s.place
	t.sources[last], t.sources, s.place = nil, t.sources[:last], 0
}

func (t *Ticker) scheduleLocked(at time.Time) {
	if t.next = at; t.timer == nil {
		t.timer = time.AfterFunc(time.Until(at), t.tick)
	} else {
		t.timer.Reset(time.Until(at))
	}
}

// tick serves the sources that are due. It holds no lock meanwhile, because they register under their own.
func (t *Ticker) tick() {
	due, ok := t.beginTick()
	if !ok {
		return
	}
	for _, s := range due {
		if !s.of.beat(time.Now()) {
			t.remove(s)
		}
	}
	if len(due) == 0 || t.host.EndTick() {
		t.endTick()
	}
}

// beginTick returns the sources that are due. It returns false if another tick runs, or the node is closed.
func (t *Ticker) beginTick() (due []*source, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.ticks {
		return nil, false
	}
	t.ticks = true
	now := time.Now()
	for _, s := range t.sources {
		if s.due.Sub(now) <= slack {
			due, s.due = append(due, s), now.Add(deadline.Every)
		}
	}
	return due, true
}

func (t *Ticker) endTick() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.ticks, t.next = false, time.Time{}
	for _, s := range t.sources {
		if t.next.IsZero() || s.due.Before(t.next) {
			t.next = s.due
		}
	}
	if !t.next.IsZero() {
		t.scheduleLocked(t.next)
	}
}

func (t *Ticker) send(to ring.NodeID, id uint64, flags wire.Flags) bool {
	return t.host.Tell(to, &wire.Message{Kind: wire.WriteReply, ID: id, Status: wire.Running, Flags: flags})
}
