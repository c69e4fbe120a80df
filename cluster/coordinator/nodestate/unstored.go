package nodestate

import (
	"sync"
	"time"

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

// HasRunUpTo reports whether a run has begun at a time or earlier.
func (u *Unstored) HasRunUpTo(at time.Time) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, run := range u.runs {
		if !run.began.After(at) {
			return true
		}
	}
	return false
}
