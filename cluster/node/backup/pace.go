package backup

import (
	"context"
	"sync"
	"time"
)

// Pacer limits the bytes that several goroutines read together.
type Pacer struct {
	// Rate returns the present limit in bytes a second.
	Rate func() int64

	mu             sync.Mutex // guards the rest
	taken, allowed float64    // bytes since the start
	last           time.Time  // of the last change of allowed
}

const (
	// burst is how long an unused rate is saved up. It spares short sleeps.
	burst = 20 * time.Millisecond
	// lookEvery is how soon a reader that waits notices a new rate.
	lookEvery = 100 * time.Millisecond
)

// Take waits until n more bytes are within the rate, or ctx ends.
func (p *Pacer) Take(ctx context.Context, n int) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	rate := p.advance()
	p.taken += float64(n)
	for own := p.taken; p.allowed < own && ctx.Err() == nil; rate = p.advance() {
		wait := time.Duration((own - p.allowed) / rate * float64(time.Second))
		p.mu.Unlock()
		time.Sleep(min(wait+time.Millisecond, lookEvery))
		p.mu.Lock()
	}
	if ctx.Err() != nil {
		p.allowed += float64(n) // the next backup does not pay for this one
	}
	return ctx.Err()
}

// advance allows the bytes of the time that has passed, and returns the rate. The caller holds mu.
func (p *Pacer) advance() (rate float64) {
	rate, now := float64(p.Rate()), time.Now()
	p.allowed, p.last = min(p.allowed+rate*now.Sub(p.last).Seconds(), p.taken+rate*burst.Seconds()), now
	return rate
}
