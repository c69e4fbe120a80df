package replica

import (
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
)

// blocking says for what an attempt may wait under the key's lock.
type blocking uint8

const (
	blockNever blocking = iota
	blockForObject
	blockForPages // and for the object
)

// maxPrepared is how often a worker reads one missing page without the lock and repeats the task. It
// suffices for a few elements. A task that needs more reads them while it lends the lock out.
const maxPrepared = 24

// attemptAtOnce is attempt for a caller that cannot wait.
func (r *Replica) attemptAtOnce(t Applier, k Key) (ready bool, err error) {
	if ready, err = r.attempt(t, k, blockNever, nil, !mayReplace(t)); err == vclock.ErrOutline {
		return r.attempt(t, k, blockNever, nil, true)
	}
	return ready, err
}

// attempt runs a task under its stripe's lock. Ready is false when it would have to block for more
// than it may. If that is for pages, the error is a *Wait. If lent is that lock, others may use it
// until the write is stored. Unless whole is set, the task may get an outline.
func (r *Replica) attempt(t Applier, k Key, block blocking, lent *stripeLock, whole bool) (ready bool, err error) {
	r.counts.prefetch(k)
	s := r.borrow()
	defer r.giveBack(s)
	var over chan struct{}
	takeBack := func() {
		if lent != nil {
			lent.takeBack(over)
			lent = nil
		}
	}
	if lent != nil {
		over = lent.lend(k.Token)
		defer close(over)
		defer takeBack()
	}
	var log *Log
	if r.hasLog.Load() {
		log = logOf(t)
	}
	if log != nil {
		ready, err = r.loadNewest(s, k, log, block != blockNever, whole)
	} else if p, ok := t.(Prover); ok && r.loadProved(s, k, p, &s.Other) {
		ready = true
	} else {
		ready, err = r.loadFor(s, k, block != blockNever, whole)
	}
	if !ready || block == blockNever && err == nil && isCostly(t, len(s.raw)) {
		return false, err
	}
	if err != nil {
		if m, ok := t.(Repairer); !ok || !m.Repairs(err) {
			return true, err
		}
		r.loadSalvaged(s, k)
	}
	s.MayBlock = block == blockForPages
	write, err := t.Apply(s)
	if err != nil {
		_, waits := err.(*Wait)
		return !waits, r.noteBroken(k.Token, err)
	}
	if s.Remove {
		write = nil
	}
	touched := write != nil || s.Remove
	switch {
	case !touched && len(s.Beside) == 0:
		return true, nil
	case r.frozen.Load():
		return true, ErrFrozen
	case log != nil:
		return true, log.proposeWrite(t.(Proposer), s, k, write, lent != nil, takeBack)
	case touched && r.isClosed(k.DB, write) && !isOfComparison(t):
		return true, ErrRegistersClosed
	case touched && r.stripeOf(k.Token).putsOff(k.Token, s.key):
		return true, ErrPending
	}
	var delta uint64
	var changes []byte
	if touched {
		if delta, changes = r.prepareWrite(s, k, write); !s.isRepair {
			r.giveProof(s, k, write)
		}
		if !s.InOrder && r.onBypass != nil {
			defer r.onBypass(k.Token)()
		}
	}
	if more := s.Remove || len(s.Beside) > 0; more || s.Frees || s.Borrows {
		err = r.store.Apply(&Change{Key: s.key, Value: write, Remove: s.Remove, Delta: delta, Tally: changes, Frees: s.Frees, Borrows: s.Borrows, Beside: s.Beside})
	} else {
		err = r.set(s.key, write, delta, changes)
	}
	if takeBack(); err != nil {
		return true, err
	}
	if r.MarkHoldsData(); touched {
		r.account(&s.transition, k, write)
	}
	return true, nil
}

// account updates the key counts after a write, and notes when the record may become dead. A nil
// write is a removal. Replica.replace has described it.
func (r *Replica) account(t *transition, k Key, write []byte) {
	if r.change(k.Token); t.isProved {
		r.proved.Add(1)
	}
	after := notKey
	if h := &t.after; write != nil {
		if h.Unreadable {
			return // no task writes such a record; the next reader reports it
		}
		if r.onStrict != nil && vclock.IsStrict(write) {
			r.onStrict(k, write)
		}
		after = r.countedExpiry(k.DB, h) // a flush may have overtaken a transaction
		r.noteEnd(k.Token, h)
	}
	if !t.isRepair { // a damaged record counts as before, until StartRecount
		r.space.replace(k.Token.Slot(), &t.before, &t.after)
		r.counts.change(k.DB, k.Token.Slot(), t.expiry, after)
	} else if r.onRepaired != nil {
		r.onRepaired(k)
	}
	r.observe(t, k, after)
}

// countedExpiry returns the expiry with which the counts have a record. The zero head is no record.
func (r *Replica) countedExpiry(db uint8, h *Head) expiry {
	if h.Newest.Time <= r.flushed.of(db) {
		return notKey
	}
	return h.expiry()
}

// noteEnd notes when a stored record may expire or become dead.
func (r *Replica) noteEnd(t ring.Token, h *Head) {
	r.noteDeath(t, h)
	r.noteDeadline(t, h)
}
