package replica

// HoldsData reports whether the replica stores anything, or ever did.
func (r *Replica) HoldsData() bool { return r.wrote.Load() }

// MarkHoldsData records that the store contained data when it was opened.
func (r *Replica) MarkHoldsData() { r.wrote.Store(true) }

// Freeze makes the replica refuse writes with ErrFrozen from now on. If something is stored
// already, it changes nothing and returns false. No write is in progress when it returns.
func (r *Replica) Freeze() bool {
	r.lockAll()
	defer r.unlockAll()
	if r.wrote.Load() {
		return false
	}
	r.frozen.Store(true)
	return true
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

func (r *Replica) lockAll() {
	for i := range r.stripes {
		r.stripes[i].mu.awaitLent() // not while it holds other locks, for which event loops would wait
	}
	for i := range r.stripes {
		r.stripes[i].mu.Lock()
	}
}

func (r *Replica) unlockAll() {
	for i := range r.stripes {
		r.stripes[i].mu.Unlock()
	}
}
