package nodestate

import (
	"context"
	"maps"
	"sync"
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/ring"
)

// oldEffect is the age from which a horizon could pass an effect: half of the least age of tombstones.
const oldEffect = 500 * time.Millisecond

// Unstored has the runs that may take long between giving their events a time and storing them. No comparison sees
// those events. A horizon must not pass them, because replicas would then take them for deleted values.
// It may be used concurrently.
type Unstored struct {
	mu   sync.Mutex
	runs map[any]unstoredRun // guarded by mu
}

type unstoredRun struct {
	token ring.Token // in its partition
	began time.Time
}

// Begin adds a run, unless it is there. Any pointer can name it.
func (u *Unstored) Begin(run any, token ring.Token, now time.Time) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.runs == nil {
		u.runs = make(map[any]unstoredRun)
	}
	if _, isKnown := u.runs[run]; !isKnown {
		u.runs[run] = unstoredRun{token, now}
	}
}

// End removes a run.
func (u *Unstored) End(run any) {
	u.mu.Lock()
	defer u.mu.Unlock()
	delete(u.runs, run)
}

// hasOld reports whether a run in a partition is older than oldEffect.
func (u *Unstored) hasOld(r *ring.Ring, p ring.Partition) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	now := time.Now()
	for _, run := range u.runs {
		if now.Sub(run.began) > oldEffect && r.PartitionOf(run.token) == p {
			return true
		}
	}
	return false
}

// Await waits until the present runs have ended.
func (u *Unstored) Await(ctx context.Context) error {
	u.mu.Lock()
	present := maps.Clone(u.runs)
	u.mu.Unlock()
	for run, was := range present {
		for u.has(run, was) {
			select {
			case <-ctx.Done():
				return ctx.Err()
			case <-time.After(inflight.Tick):
			}
		}
	}
	return nil
}

// has reports whether a run is still there. A later one may have the same name.
func (u *Unstored) has(run any, was unstoredRun) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.runs[run] == was
}
