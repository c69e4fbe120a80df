package sim

import (
	"math/rand/v2"
	"runtime"
	"sync"

	"kvstore/cluster/ring"
	"kvstore/resp"
)

// eventLoops models the event loops of one process, as in package resp. Each loop is a goroutine
// that serves connections of clients and peers.
type eventLoops struct {
	all  []*eventLoop
	cpu  *processor
	quit <-chan struct{} // closed when the process ends; loops drop the work that has not begun

	mu   sync.Mutex
	rand *rand.Rand // guarded by mu
}

// eventLoop handles in one turn everything that has arrived on its connections. At the end of the
// turn it commits, sends messages to peers and replies to clients.
type eventLoop struct {
	loops *eventLoops
	wake  chan struct{} // holds one token after work was posted; sent by post, never closed
	end   func()        // ends a turn; used only by run

	mu     sync.Mutex
	posted []func() // guarded by mu

	touched []*socket // sockets to seal at the end of the turn
}

// startLoops starts n event loops that handle messages from the peers of a transport.
func (w *World) startLoops(t *Transport, cpu *processor, n int, seed uint64) {
	l := &eventLoops{quit: t.gone, cpu: cpu, rand: rand.New(rand.NewPCG(w.c.Seed, seed))}
	end := func() { t.o.Handler.EndBatch() }
	for range n {
		e := &eventLoop{loops: l, wake: make(chan struct{}, 1), end: end}
		l.all = append(l.all, e)
		w.background.Go(e.run)
	}
	t.loops = l
}

// serve makes the loops end their turns as those of a server do.
func (l *eventLoops) serve(events resp.Events) {
	for _, e := range l.all {
		e.post(func() { e.end = events.EndTurn })
	}
}

// of returns the loop that reads the connection from another machine.
func (l *eventLoops) of(machine int) *eventLoop { return l.all[machine%len(l.all)] }

// interleave sometimes yields to other loops, at places where another loop of a real server may
// overtake this one. The caller may hold locks, so interleave must not wait for simulated time.
func (l *eventLoops) interleave() {
	if l == nil || len(l.all) == 1 {
		return
	}
	l.mu.Lock()
	times := [...]int{0, 0, 0, 1, 2, 8}[l.rand.IntN(6)]
	l.mu.Unlock()
	for range times {
		runtime.Gosched()
	}
}

// post adds work to the next turn of the loop. It is safe for concurrent use.
func (e *eventLoop) post(do func()) {
	e.mu.Lock()
	e.posted = append(e.posted, do)
	e.mu.Unlock()
	select {
	case e.wake <- struct{}{}:
	default:
	}
}

func (e *eventLoop) run() {
	for {
		select {
		case <-e.loops.quit:
			return
		case <-e.wake:
			e.turn()
		}
	}
}

// turn handles the posted work, then the work that this has posted, and ends the turn.
func (e *eventLoop) turn() {
	e.work()
	e.work()
	e.end()
	for _, s := range e.touched {
		s.seal()
	}
	sealed := e.touched
	e.touched = nil
	for _, s := range sealed {
		s.flush()
	}
}

func (e *eventLoop) work() {
	e.mu.Lock()
	work := e.posted
	e.posted = nil
	e.mu.Unlock()
	for i, do := range work {
		if i > 0 {
			e.loops.interleave()
		}
		do()
		e.loops.cpu.await()
	}
}

// handle passes a batch of messages to the loop that reads from the peer.
func (t *Transport) handle(from ring.NodeID, machine int, batch [][]byte) {
	t.loops.of(machine).post(func() {
		t.loops.cpu.charge(packetPrice, 0)
		for _, m := range batch {
			t.loops.cpu.charge(messagePrice, len(m))
		}
		t.receive(from, batch)
	})
}
