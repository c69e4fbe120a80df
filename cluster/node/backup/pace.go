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

	mu   sync.Mutex
	paid time.Time // guarded by mu: when all bytes so far are paid for
}

// burst is how far the readers may be ahead of the rate. It saves short sleeps.
const burst = 20 * time.Millisecond

// Take waits until n more bytes are within the rate, or ctx ends.
func (p *Pacer) Take(ctx context.Context, n int) error {
	now, cost := time.Now(), time.Duration(float64(n)/float64(p.Rate())*float64(time.Second))
	p.mu.Lock()
	if p.paid.Before(now) {
		p.paid = now
	}
	p.paid = p.paid.Add(cost)
	wait := p.paid.Sub(now) - burst
	p.mu.Unlock()
	if wait > 0 {
		select {
		case <-time.After(wait):
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}
