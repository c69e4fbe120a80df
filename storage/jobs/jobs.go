// Package jobs knows which background jobs of a node keep failing.
//
// No client waits for such a job, so no reply shows its error. Each job reports the result of each attempt to
// the node's Board. Status and metrics show what Failing returns. All methods may be called concurrently.
package jobs

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"
)

// Patience is the time that a job has after a failure to succeed again. Most are repeated within seconds.
const Patience = time.Minute

// Lapse is the time without an attempt after which a job of NoteOnDemand is no longer needed.
const Lapse = 3 * time.Minute

// Failure describes a job whose last attempt has failed.
type Failure struct {
	Job   string
	Since time.Time // of the first failure after the last success
	Err   error     // of the last attempt

	last time.Time // of that attempt, if the job runs on demand
}

func (f Failure) hasLapsed() bool { return !f.last.IsZero() && time.Since(f.last) > Lapse }

// Board holds the failures. The zero Board is empty, and a nil Board ignores all results.
type Board struct {
	mu     sync.Mutex
	failed map[string]Failure // guarded by mu
}

// Note records the result of an attempt. A job that is no longer needed reports nil.
func (b *Board) Note(job string, err error) { b.note(job, err, time.Time{}) }

// NoteOnDemand is Note for a job that is repeated only while it is needed, and does not learn when that ends. Its
// failures must span Patience, and are forgotten after Lapse.
func (b *Board) NoteOnDemand(job string, err error) { b.note(job, err, time.Now()) }

func (b *Board) note(job string, err error, last time.Time) {
	if b == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	maps.DeleteFunc(b.failed, func(_ string, f Failure) bool { return f.hasLapsed() })
	if err == nil {
		delete(b.failed, job)
		return
	}
	if b.failed == nil {
		b.failed = map[string]Failure{}
	}
	b.failed[job] = Failure{job, cmp.Or(b.failed[job].Since, time.Now()), err, last}
}

// Failing returns the jobs that have not succeeded within Patience, by name.
func (b *Board) Failing() (all []Failure) {
	if b == nil {
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, f := range b.failed {
		if !f.hasLapsed() && cmp.Or(f.last, time.Now()).Sub(f.Since) >= Patience {
			all = append(all, f)
		}
	}
	slices.SortFunc(all, func(a, b Failure) int { return cmp.Compare(a.Job, b.Job) })
	return all
}
