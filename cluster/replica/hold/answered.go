package hold

import (
	"context"
	"slices"
	"sync"
)

// Answered is the commits whose clients have their replies before the replicas have the effects. A flush waits for
// them, because its checkpoints must have every acknowledged write. The zero value has none.
type Answered struct {
	mu   sync.Mutex
	open []chan struct{}
}

// Begin adds a commit, which must not wait for a hold any more. applied must be called once.
func (a *Answered) Begin() (applied func()) {
	done := make(chan struct{})
	a.mu.Lock()
	defer a.mu.Unlock()
	a.open = append(a.open, done)
	return func() {
		close(done)
		a.mu.Lock()
		defer a.mu.Unlock()
		a.open = slices.DeleteFunc(a.open, func(c chan struct{}) bool { return c == done })
	}
}

// Await returns when the commits that are open now are applied.
func (a *Answered) Await(ctx context.Context) error {
	a.mu.Lock()
	open := slices.Clone(a.open)
	a.mu.Unlock()
	for _, done := range open {
		select {
		case <-done:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}
