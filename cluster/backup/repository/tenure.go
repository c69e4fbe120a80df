package repository

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

var errLapsed = errors.New("the store has not answered in time to keep the lock")

// tenure is a time in which a process holds the lock without a gap.
type tenure struct {
	ctx   context.Context // ends with it
	end   context.CancelCauseFunc
	ahead time.Duration // of the store's clock, at its begin

	mu      sync.Mutex
	expires time.Time // guarded by mu
}

// newTenure returns the tenure of a lock whose write has begun at a time.
func newTenure(ctx context.Context, written time.Time) *tenure {
	t := &tenure{expires: written.Add(holdFor)}
	t.ctx, t.end = context.WithCancelCause(ctx)
	go t.watch()
	return t
}

// watch ends the requests of a tenure when it lapses. It returns at the end of the tenure.
func (t *tenure) watch() {
	for t.check() == nil {
		t.mu.Lock()
		left := time.Until(t.expires)
		t.mu.Unlock()
		select {
		case <-time.After(left):
		case <-t.ctx.Done():
		}
	}
}

// check returns an error once the lock cannot be trusted. After a pause of the process it does so before watch
// has run.
func (t *tenure) check() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !time.Now().Before(t.expires) {
		t.end(errLapsed)
	}
	return context.Cause(t.ctx)
}

// prolong notes a further write of the lock, which has begun at a time.
func (t *tenure) prolong(written time.Time) error {
	if err := t.check(); err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.expires = written.Add(holdFor)
	return nil
}

// explain adds errLapsed to an error that may follow from it.
func (t *tenure) explain(err error) error {
	if err != nil && !errors.Is(err, errLapsed) && errors.Is(t.check(), errLapsed) {
		return fmt.Errorf("%w: %w", errLapsed, err)
	}
	return err
}
