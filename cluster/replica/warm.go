package replica

import (
	"slices"
	"sync"
	"sync/atomic"
)

// maxWarmers bounds the reads of one call of Warm that are under way, and allWarmers those of all calls beyond their first.
const maxWarmers, allWarmers = 16, 128

// Wanted is a key that is about to be loaded; see Group.LoadFor.
type Wanted struct {
	Key
	Whole bool
}

// IsWarm reports whether a key can be loaded without the disk.
func (r *Replica) IsWarm(k Key) bool {
	s, ready, _ := r.TryRead(k)
	r.Release(s)
	return ready
}

// Warm brings records into memory, several at a time, and waits for that. The caller holds no lock. It leaves out
// long strings and documents, which memory does not keep, and reports whether none was wanted whole. It changes keys.
func (r *Replica) Warm(keys []Wanted) (isComplete bool) {
	s := r.borrow()
	keys = slices.DeleteFunc(keys, func(k Wanted) bool {
		ready, _ := r.loadFor(s, k.Key, false, k.Whole)
		return ready
	})
	r.giveBack(s)
	var next atomic.Int64
	var hasLong atomic.Bool
	work := func() {
		s := r.borrow()
		defer r.giveBack(s)
		for i := next.Add(1); i <= int64(len(keys)); i = next.Add(1) {
			if k := keys[i-1]; k.Whole && r.HasOutline(k.Key) {
				hasLong.Store(true)
			} else {
				_, _ = r.loadFor(s, k.Key, true, k.Whole) // a lasting error comes again
			}
		}
	}
	var others sync.WaitGroup
	for range min(len(keys), maxWarmers) - 1 {
		select {
		case r.warmers <- struct{}{}:
			others.Go(func() { work(); <-r.warmers })
		default: // the disk has enough to do
		}
	}
	work()
	others.Wait()
	return !hasLong.Load()
}
