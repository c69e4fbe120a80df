package push

import (
	"sync"
	"sync/atomic"
	"time"
)

// feed is the broker's interest in the changes of all keys. It costs every write of the cluster
// something. Some libraries turn tracking on and never cache, so the first tracked read begins it.
type feed struct {
	complete atomic.Bool // all nodes report their changes

	mu     sync.Mutex // taken before the hub's locks
	needed time.Time  // when a client last tracked keys; zero while there is no feed; guarded by mu
}

// feedLinger is how long the feed outlasts the last tracking client, which may be reconnecting.
const feedLinger = 10 * time.Second

// Follow asks all nodes for their changes, and reports whether they send them already. If not, that
// is so after Hub.Sync. The caller has tracking turned on.
func (b *Broker) Follow() (complete bool) {
	f := &b.feed
	if f.complete.Load() {
		return true
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.needed.IsZero() {
		f.needed = time.Now()
		b.Hub.SetCache(b)
		b.Hub.Sync(func() { f.complete.Store(true) })
	}
	return f.complete.Load()
}

// Tidy ends a feed that no client needs. It must be called from time to time.
func (b *Broker) Tidy(now time.Time) {
	f := &b.feed
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.complete.Load() {
		return
	}
	b.mu.Lock()
	if len(b.trackers) > 0 {
		f.needed = now
	}
	unused := now.Sub(f.needed) > feedLinger
	f.complete.Store(!unused)
	b.mu.Unlock()
	if unused {
		f.needed = time.Time{}
		b.Hub.SetCache(nil)
	}
}
