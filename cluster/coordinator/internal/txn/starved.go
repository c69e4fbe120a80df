package txn

import (
	"maps"
	"slices"
	"sync"
	"time"
)

// A ring voids the runs in the partitions that it changes, and a planned change has hundreds of rings. A slow
// transaction in many partitions would meet one in each of its runs. So the next ring waits for it.

const (
	// starvedAfter is the age from which a transaction that a ring has voided delays the next ones.
	starvedAfter = 250 * time.Millisecond
	// maxRingDelay bounds the delay of one ring.
	maxRingDelay = time.Second
)

// starved are those transactions of a node.
type starved struct {
	mu   sync.Mutex
	ends map[*detached]chan struct{} // guarded by mu; closed by remove
}

func (s *starved) add(d *detached) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ends == nil {
		s.ends = make(map[*detached]chan struct{})
	}
	s.ends[d] = make(chan struct{})
}

func (s *starved) remove(d *detached) {
	s.mu.Lock()
	defer s.mu.Unlock()
	close(s.ends[d])
	delete(s.ends, d)
}

// AwaitStarved returns when the transactions that are starved now have ended, or after maxRingDelay.
func (c *Coordinator) AwaitStarved() {
	c.starved.mu.Lock()
	ends := slices.Collect(maps.Values(c.starved.ends))
	c.starved.mu.Unlock()
	limit := time.After(maxRingDelay)
	for _, end := range ends {
		select {
		case <-end:
		case <-limit:
			return
		}
	}
}
