package replica

import "sync/atomic"

// Observer hears of changes of the local copy. Its methods are called under the lock of the key.
// They must not block or use the replica.
type Observer interface {
	// Stored is called after a record was replaced, while ObserveStores is on. reported is
	// Scratch.Reported. It is also called, without the lock, when a field expires; see fieldWatches.
	Stored(k Key, reported bool)
	// Expired is called once for a key whose deadline passes while ObserveDeadlines is on.
	// confirmed is Due.Confirmed; it is false if a write has replaced the value first.
	Expired(k Key, confirmed bool)
}

// observation is what the Observer wants to hear.
type observation struct {
	observer  Observer
	stores    atomic.Bool
	fields    fieldWatches
	deadlines atomic.Pointer[deadlines] // nil while they are not observed
}

// SetObserver must be called before the first write, or not at all.
func (r *Replica) SetObserver(o Observer) { r.observed.observer = o }

// ObserveStores turns the calls of Observer.Stored on or off.
func (r *Replica) ObserveStores(on bool) { r.observed.stores.Store(on) }

// observe tells the Observer of a write. The caller holds the lock of the key.
func (r *Replica) observe(t *transition, k Key, after expiry) {
	o := &r.observed
	if d := o.deadlines.Load(); d != nil && t.expiry != after && d.replace(k, t.expiry, after) {
		o.observer.Expired(k, false)
	}
	if o.stores.Load() && k.DB != Journals {
		o.observer.Stored(k, t.Reported)
	}
}
