package resp

import (
	"sync"
	"sync/atomic"
)

// endpoint is a client connection, as far as a turn deals with it.
type endpoint interface {
	seal()
	flush()
}

// turn collects the work of one iteration of an event loop and ends it in a fixed order: commit the
// log first, then send the replies.
type turn struct {
	events    Events // nil on loops without clients
	openBatch Stream // a stream whose batch this turn must end, or nil
	wake      func() // makes the loop call run soon; safe for any goroutine
	// mayGather says that the loop looks at isGathering before it sleeps; see Events.EndTurnOrGather.
	mayGather, isGathering bool

	scheduled atomic.Bool // a call of run is pending
	inBatch   atomic.Bool // a Batch will call schedule

	mu     sync.Mutex
	posted []Work // guarded by mu

	running []Work     // the posted work that run executes; swaps its storage with posted
	touched []endpoint // connections to seal when the turn ends
	sealed  []endpoint // those that are being flushed; swaps its storage with touched
}

// post queues work. Any goroutine may call it. All work that is posted before the loop wakes up
// shares one wake-up.
func (t *turn) post(w Work) {
	t.mu.Lock()
	t.posted = append(t.posted, w)
	t.mu.Unlock()
	t.schedule()
}

// schedule makes the loop call run, unless a call is pending already.
func (t *turn) schedule() {
	if t.scheduled.CompareAndSwap(false, true) {
		t.wake()
	}
}

// run executes the posted work and ends the turn.
func (t *turn) run() {
	t.scheduled.Store(false)
	t.runPosted()
	t.end()
	for _, e := range t.touched {
		e.seal()
	}
	t.touched, t.sealed = t.sealed[:0], t.touched
	for i, e := range t.sealed {
		t.sealed[i] = nil
		e.flush()
	}
	if len(t.touched) > 0 { // a session has ended after its held replies
		t.schedule()
	}
}

// end commits the log and sends the messages to other nodes. One EndTurn of the server covers
// clients and streams.
func (t *turn) end() {
	streamed := t.openBatch
	switch t.openBatch = nil; {
	case t.events != nil && t.mayGather:
		t.isGathering = t.events.EndTurnOrGather()
	case t.events != nil:
		t.events.EndTurn()
	case streamed != nil:
		streamed.EndBatch()
	}
}

// runPosted executes the posted work.
func (t *turn) runPosted() {
	t.mu.Lock()
	t.running, t.posted = t.posted, t.running[:0]
	t.mu.Unlock()
	for i, w := range t.running {
		t.running[i] = nil
		w.Run()
	}
}
