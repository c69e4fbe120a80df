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
	return c.credit.cost > 0 || !g.shut.Load() || g.askOrJoin(c, cost, ready)
}

func (g *Gate) askOrJoin(c *Client, cost, ready int) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.shut.Load() {
		return true
	}
	c.wants, c.since, g.window.wanted = share(cost, ready), time.Now(), true
	g.queue.join(c)
	return false
}

// share returns the credit for so many commands of a cost.
func share(cost, ready int) int { return max(cost, min(cost*ready, quantum)) }

// Begin counts a command that Ask has allowed. A command that has ended at once need not be counted. While the gate
// is open, the client gets credit for the commands behind it, which spares them the lock.
func (g *Gate) Begin(c *Client, cost, ready int) Ticket {
	if int(c.credit.cost) < cost {
		g.renew(c, cost, ready)
	}
	c.credit.cost -= int32(cost)
	return Ticket{c.credit.period, int32(cost)}
}

// renew gives a client credit for a command.
func (g *Gate) renew(c *Client, cost, ready int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.ticking {
		g.window.reset(g.distance())
	}
	if g.window.refund(c.credit); !g.shut.Load() {
		cost = max(cost, min(share(cost, ready), g.window.size-g.window.used()))
	}
	c.credit = g.begin(cost)
	g.grant()
}

// begin counts work, and starts the periods after an idle time. The caller holds mu.
func (g *Gate) begin(cost int) Ticket {
	if g.timer == nil {
		g.timer = time.AfterFunc(g.window.length(), g.tick)
	} else if !g.ticking {
		g.timer.Reset(g.window.length())
	}
	g.ticking = true
	return g.window.begin(cost)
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
	if c.credit.cost > 0 {
		g.Leave(c)
	}
}

// Leave is Pass for a client that may be waiting.
func (g *Gate) Leave(c *Client) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if c.place != 0 {
		g.queue.remove(c)
	}
	g.window.refund(c.credit)
	c.credit.cost = 0
	g.grant()
}

// grant gives turns while the window has room. The caller holds mu.
func (g *Gate) grant() {
	isFull := func() bool { return g.window.used() >= g.window.size }
	for g.queue.Len() > 0 && !isFull() {
		c := g.queue.next()
		c.credit, g.waited = g.begin(c.wants), g.waited+time.Since(c.since)
		c.Wake()
	}
	if full := isFull(); full != g.shut.Load() {
		g.shut.Store(full)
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
