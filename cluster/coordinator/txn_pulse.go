package coordinator

import (
	"sync"
	"time"

	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// pulseEvery is well below silentAfter, so that a node with a long script does not count as silent.
const pulseEvery = 100 * time.Millisecond

// pulse tells the node that has sent a transaction, or a request to a branch, that it still runs. That
// node then waits beyond the request's timeout.
type pulse struct {
	c  *Coordinator
	to ring.NodeID
	id uint64

	mu    sync.Mutex
	timer *time.Timer // guarded by mu; nil after stop
	until time.Time   // guarded by mu: how long the other node waits
}

func (c *Coordinator) startPulse(to ring.NodeID, id uint64, deadline time.Time) *pulse {
	p := &pulse{c: c, to: to, id: id, until: deadline}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.timer = time.AfterFunc(min(pulseEvery, time.Until(deadline)/2), p.beat)
	return p
}

func (p *pulse) beat() {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	if p.timer == nil || now.After(p.until) || p.c.o.Stopped() {
		return
	}
	if p.c.send(p.to, p.c.view.Load(), &wire.Message{Kind: wire.WriteReply, ID: p.id, Status: wire.Running}) != nil {
		return
	}
	if until := now.Add(abandonAfter); until.After(p.until) {
		p.until = until
	}
	p.timer.Reset(pulseEvery)
	p.c.spawn(0, func() {}) // ends the turn, unless the node has stopped
}

func (p *pulse) stop() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.timer.Stop()
	p.timer = nil
}

// missed reports whether the other node has given up. Its client may have written something else since,
// so the transaction must not commit. p may be nil.
func (p *pulse) missed() bool {
	if p == nil {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return time.Now().After(p.until)
}

// notePulse notes that the forwarded transaction still runs.
func (f *forwardOp) notePulse(id uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.id == id {
		f.pulse = time.Now()
	}
}

// postpone sets a timer again if the forwarded transaction has had a pulse lately.
func (f *forwardOp) postpone(id uint64, why timer) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.id != id || f.pulse.IsZero() {
		return false
	}
	left := abandonAfter - time.Since(f.pulse)
	if f.state == forwardDelayed {
		left = time.Until(f.way.deadline)
	}
	return left > 0 && f.c.timers.set(id, why, left)
}
