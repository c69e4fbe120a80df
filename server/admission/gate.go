package admission

import (
	"sync"
	"sync/atomic"
	"time"
)

// quantum is the most work of one turn, unless a single command has more. Its replies fill a packet.
const quantum = 32

// Gate admits one kind of commands.
type Gate struct {
	distance func() time.Duration
	shut     atomic.Bool // a client has to wait; it changes under mu

	mu      sync.Mutex // guards the rest
	window  window
	queue   queue
	granted int // the credit of all clients that have their turn
	waited  time.Duration
	timer   *time.Timer
	ticking bool
}

// New returns a gate. most is the work that keeps a cluster without distance busy. distance returns the time of a
// round trip, and must not block.
func New(most int, distance func() time.Duration) *Gate {
	g := &Gate{distance: distance, window: window{most: most}}
	g.window.reset(0)
	return g
}

// IsShut reports whether a client without credit would have to wait.
func (g *Gate) IsShut() bool { return g.shut.Load() }

// Ask reports whether a client may begin a command of a cost. ready is the number of such commands that it has.
// After false the client waits, and may only Leave until its Wake.
func (g *Gate) Ask(c *Client, cost, ready int) bool {
	if c.credit > 0 || !g.shut.Load() {
		return true
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.shut.Load() {
		return true
	}
	c.credit, c.since, g.window.wanted = max(cost, min(cost*ready, quantum)), time.Now(), true
	g.queue.join(c)
	return false
}

// Begin counts a command that Ask has allowed. A command that has ended at once need not be counted.
func (g *Gate) Begin(c *Client, cost int) Ticket {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.ticking {
		g.startTicking()
	}
	paid := min(c.credit, cost)
	c.credit, g.granted = c.credit-paid, g.granted-paid
	t := g.window.begin(cost)
	g.grant()
	return t
}

// End reverses Begin.
func (g *Gate) End(t Ticket) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.window.end(t)
	g.grant()
}

// Pass ends the turn of a client, and gives back the credit that it has not used.
func (g *Gate) Pass(c *Client) {
	if c.credit > 0 {
		g.Leave(c)
	}
}

// Leave is Pass for a client that may be waiting.
func (g *Gate) Leave(c *Client) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if c.place != 0 {
		g.queue.remove(c)
	} else {
		g.granted -= c.credit
	}
	c.credit = 0
	g.grant()
}

// grant gives turns while the window has room. The caller holds mu.
func (g *Gate) grant() {
	isFull := func() bool { return g.window.used()+g.granted >= g.window.size }
	for g.queue.Len() > 0 && !isFull() {
		c := g.queue.next()
		g.granted, g.waited = g.granted+c.credit, g.waited+time.Since(c.since)
		c.Wake()
	}
	if full := isFull(); full != g.shut.Load() {
		g.shut.Store(full)
	}
}

// startTicking begins the first period after an idle time. The caller holds mu.
func (g *Gate) startTicking() {
	g.window.reset(g.distance())
	if g.ticking = true; g.timer == nil {
		g.timer = time.AfterFunc(g.window.length(), g.tick)
	} else {
		g.timer.Reset(g.window.length())
	}
}

// tick ends a period.
func (g *Gate) tick() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.window.wanted = g.window.wanted || g.queue.Len() > 0
	wasWanted := g.window.wanted
	g.window.endPeriod(g.distance())
	g.grant()
	if g.ticking = wasWanted || g.window.used()+g.window.stuck > 0; g.ticking {
		g.timer.Reset(g.window.length())
	}
}

// Stats is the state of a gate.
type Stats struct {
	Waiting int           // clients
	Waited  time.Duration // the sum of all waits that have ended
	Window  int
}

// Stats returns the present state.
func (g *Gate) Stats() Stats {
	g.mu.Lock()
	defer g.mu.Unlock()
	return Stats{g.queue.Len(), g.waited, g.window.size}
}
