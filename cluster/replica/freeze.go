package replica

// HoldsData reports whether the replica stores anything, or ever did.
func (r *Replica) HoldsData() bool { return r.wrote.Load() }

// MarkHoldsData records that the store has data. Each write calls it, and so does a node that opens such a store.
func (r *Replica) MarkHoldsData() {
	if !r.wrote.Load() { // a store would take the cache line from the other writers
		r.wrote.Store(true)
	}
}

// Freeze makes the replica refuse writes with ErrFrozen from now on. If something is stored
// already, it changes nothing and returns false. No write is in progress when it returns.
func (r *Replica) Freeze() bool {
	r.lockAll()
	defer r.unlockAll()
	r.freezing.Lock()
	defer r.freezing.Unlock()
	if r.wrote.Load() {
		return false
	}
	r.frozen.Store(true)
	return true
}

// MarkUnlessFrozen is MarkHoldsData for something that takes the lock of no key. It reports whether that may go on.
func (r *Replica) MarkUnlessFrozen() bool {
	r.freezing.Lock()
	defer r.freezing.Unlock()
	if !r.frozen.Load() {
		r.MarkHoldsData()
	}
	return r.wrote.Load()
}

// IsFrozen reports whether writes are refused. That does not change while the caller holds the lock of a key.
func (r *Replica) IsFrozen() bool { return r.frozen.Load() }

// Seal makes the replica refuse writes with ErrFrozen for good. No write is in progress when it
// returns.
func (r *Replica) Seal() {
	r.lockAll()
	defer r.unlockAll()
	r.sealed = true
	r.frozen.Store(true)
}

// Thaw accepts writes again, unless the replica is sealed.
func (r *Replica) Thaw() {
	r.lockAll()
	defer r.unlockAll()
	r.frozen.Store(r.sealed)
}

// lockAll takes all locks once the long tasks that have begun are over. Further ones wait for it.
func (r *Replica) lockAll() {
	r.turnstile <- struct{}{}
	defer func() { <-r.turnstile }()
	for {
		var lent chan struct{}
		for i := range r.stripes {
			l := &r.stripes[i].mu
			if l.lockUnparked(); len(l.loans) > 0 {
				lent = l.loans[0].over
			}
		}
		if lent == nil {
			return
		}
		r.unlockAll()
		<-lent
	}
}

func (r *Replica) unlockAll() {
	for i := range r.stripes {
		r.stripes[i].mu.Unlock()
	}
}
