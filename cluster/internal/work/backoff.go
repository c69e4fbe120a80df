package work

import (
	"math/rand/v2"
	"time"
)

// Backoff is the growing pause between attempts that fail. Otherwise a node that is short of
// processor time would get more work from each timeout. One goroutine uses a Backoff.
type Backoff struct {
	Least, Most time.Duration
	last        time.Duration
}

// Next returns the next pause, which doubles from Least to Most. Up to a quarter is taken off at
// random, so that nodes which fail together do not try again together.
func (b *Backoff) Next() time.Duration {
	b.last = min(max(2*b.last, b.Least), b.Most)
	return b.last - rand.N(b.last/4+1)
}

// Reset begins again at Least.
func (b *Backoff) Reset() { b.last = 0 }
