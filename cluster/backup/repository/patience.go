package repository

import (
	"context"
	"errors"
	"fmt"
	"time"
)

const (
	// Patience is how long a request waits for a store that is away, with WithPatience. It covers five minutes,
	// and the start of a server after them.
	Patience = 6 * time.Minute
	// impatience applies without it, and is the time after which a wait is reported.
	impatience = 3 * time.Second
	// firstPause doubles after each attempt, up to lastPause.
	firstPause, lastPause = 100 * time.Millisecond, 5 * time.Second
)

// ErrAway says that a request was given up with an error that may pass.
var ErrAway = errors.New("the store is away")

type patienceKey struct{}

// WithPatience returns a context whose requests wait for a store that is away. They call waiting with the error of
// each attempt, also concurrently.
func WithPatience(ctx context.Context, waiting func(reason error)) context.Context {
	return context.WithValue(ctx, patienceKey{}, waiting)
}

// Retry repeats a request while that says that its error may pass, for as long as ctx allows.
func Retry(ctx context.Context, request func() (mayPass bool, err error)) error {
	waiting, isPatient := ctx.Value(patienceKey{}).(func(error))
	var since time.Time // of the first failure, because a request may take long on a slow line
	for pause := firstPause; ; pause = min(2*pause, lastPause) {
		mayPass, err := request()
		if err == nil || !mayPass || ctx.Err() != nil {
			return err
		}
		if since.IsZero() {
			since = time.Now()
		}
		if waited := time.Since(since); waited >= impatience {
			if !isPatient || waited >= Patience {
				return fmt.Errorf("%w: %w", ErrAway, err)
			}
			waiting(err)
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return err
		}
	}
}
