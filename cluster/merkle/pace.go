package merkle

import (
	"context"
	"sync"
	"time"
)

// pacer limits work to a rate in bytes a second. The rate halves while clients need the node and
// after failures, and grows again afterwards.
type pacer struct {
	busy    func() bool
	floor   float64 // the divisor of the full rate below which clients cannot push it
	mu      sync.Mutex
	full    float64   // guarded by mu: greatest rate, in bytes a second
	rate    float64   // guarded by mu: present rate, in bytes a second
	free    time.Time // guarded by mu: time at which all taken bytes are paid for
	checked time.Time // guarded by mu: last call of busy
}

const (
	// paceEvery is how often the rate is adapted to the load.
	paceEvery = 100 * time.Millisecond
	// slowest is the divisor of the full rate that gives the lowest one. Without a lowest rate, a
	// cluster that is never idle would never be repaired.
	slowest = 64
	// slowestCopy is that divisor for a missing copy beside clients. The data has a replica less meanwhile.
	slowestCopy = 3
	// paceBurst is how far work may be ahead of the rate.
	paceBurst = 50 * time.Millisecond
)

func newPacer(rate int64, busy func() bool) *pacer {
	return &pacer{busy: busy, floor: slowest, full: float64(rate), rate: float64(rate)}
}

func (p *pacer) setFull(rate int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.full = float64(rate)
	p.rate = min(p.rate, p.full)
}

// most returns the greatest rate.
func (p *pacer) most() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return int64(p.full)
}

// failed halves the rate.
func (p *pacer) failed() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.rate = max(p.rate/2, p.full/slowest)
}

// take takes bytes from the budget, and waits until they may be used. It returns false if ctx ends.
func (p *pacer) take(ctx context.Context, bytes int) bool {
	now := time.Now()
	p.mu.Lock()
	check := now.Sub(p.checked) >= paceEvery
	if check {
		p.checked = now
	}
	p.mu.Unlock()
	busy := check && p.busy()
	p.mu.Lock()
	switch {
	case busy:
		p.rate = max(p.rate/2, p.full/p.floor)
	case check:
		p.rate = min(p.rate+p.full/16, p.full)
	}
	if p.free.Before(now) {
		p.free = now
	}
	p.free = p.free.Add(time.Duration(float64(bytes) / p.rate * float64(time.Second)))
	wait := p.free.Sub(now) - paceBurst
	p.mu.Unlock()
	if wait <= 0 {
		return ctx.Err() == nil
	}
	return sleep(ctx, wait)
}
