package hold

import (
	"context"
	"math"
	"sync"

	"golang.org/x/sync/semaphore"
)

// Answered is the commits whose clients have their replies before the replicas have the effects. A flush waits for
// them, because its checkpoints must have every acknowledged write. The zero value has none.
type Answered struct {
	once sync.Once
	open *semaphore.Weighted // a commit takes one unit, and Await all
}

const allUnits = math.MaxInt64

func (a *Answered) units() *semaphore.Weighted {
	a.once.Do(func() { a.open = semaphore.NewWeighted(allUnits) })
	return a.open
}

// TryBegin adds a commit, which must not wait for a hold any more. It returns false while a flush waits.
func (a *Answered) TryBegin() bool { return a.units().TryAcquire(1) }

// End says that a commit is applied.
func (a *Answered) End() { a.open.Release(1) }

// Await returns when the commits that are open now are applied.
func (a *Answered) Await(ctx context.Context) error {
	err := a.units().Acquire(ctx, allUnits)
	if err == nil {
		a.open.Release(allUnits)
	}
	return err
}
