package coordinator

import (
	"errors"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/owner"
	"kvstore/cluster/owner/term"
	"kvstore/cluster/replica"
	"kvstore/cluster/vclock"
)

// isStrict reports whether the write has to run as strict: its client asks for that, or the key is
// strict. A query needs both.
func (w *writeOp) isStrict(held *vclock.Object) bool {
	found := held.Term != 0 || w.seen != nil && w.seen.Term != 0
	if w.role == forQuery {
		return w.strict || found && w.c.isLinearizable(w.v, w.part, w.levels.Mode, w.levels.R)
	}
	// The node of the client may not have known the prefix yet.
	isAsked := !w.wrote && (w.c.makesStrict(w.v, w.part, w.levels) || w.c.HasStrictPrefix(w.key.Name))
	return w.strict || found || isAsked
}

// awaitsEntry reports whether an entry of the journal holds the key, and may be about to make it strict.
func (w *writeOp) awaitsEntry() bool {
	return w.c.isInJournal(w.v, w.part, w.key.Token) && !w.wrote && w.role != forQuery
}

// awaitTerm enters the state electing. With a term the write waits for its journal there.
func (w *writeOp) awaitTerm() {
	w.Keep()
	c, part, left := w.c, w.part, time.Until(w.deadline)
	err := w.findMajority()
	if err == nil && w.grant.Tenure != nil { // a failed disk cannot finish its entries, but the next replica can
		err = c.o.Replica.WriteError(func() bool { return true })
	}
	if err != nil {
		w.enter(w.end(err))
		return
	}
	v, token, grant := w.v, w.key.Token, c.own.Share(&w.grant)
	id, ok := w.park()
	if !ok {
		c.own.Release(&grant)
		w.enter(w.end(op.ErrChanging))
		return
	}
	c.timers.set(id, timerDeadline, left-left/8) // the refusal has to reach the client's node in time
	if grant.Tenure != nil {
		c.awaitJournal(v, part, token, grant, id)
		return
	}
	c.own.Release(&grant)
	c.o.Elections.Want(part, id)
}

// applyStrict is Apply for a strict write.
func (w *writeOp) applyStrict(s *replica.Scratch) ([]byte, error) {
	if w.wrote {
		return w.overruled(s)
	}
	if !w.strict {
		if err := w.becomeStrict(w.role != forQuery); err != nil {
			return nil, err
		}
	}
	if err := w.admit(s); err != nil {
		return nil, err
	}
	o, replaces := w.base(s)
	inherited, err := w.runStrict(s, o, replaces)
	if err != nil {
		return nil, err
	}
	w.idle = w.call.Does() == op.NoEffect || w.call.IsImplied()
	switch {
	case w.call.Does() != op.NoEffect:
		err = w.makeVersion(o, inherited)
	case w.skipsConfirmation(o):
		w.outcome = runConfirmed
		return nil, nil
	case o.Term == 0:
		if !w.read {
			w.agreed = nil // it was confirmed before this write began
		}
		return w.keepMerged(s, o, o != &s.Object)
	case o.Term == w.grant.Tenure.Term && o == &s.Object:
		w.repeat(s)
		return nil, nil
	default:
		err = w.carry(o, inherited)
	}
	if err != nil {
		return nil, err
	}
	if w.call.Notifies != 0 {
		expired := o == &s.Object && !w.call.Exists && w.endsExpired(s, w.key, w.call.Now)
		if expired || !w.idle {
			w.noteChange(expired)
		}
	}
	w.outcome, s.Reported = runStored, true
	write, err := w.store(s, o)
	if err == nil && o.Paged() && !w.isAlone() {
		w.c.queues.hold(w) // until it is sent: replicas need the parts in order
	}
	if err == nil {
		w.depart(w.key)
	}
	s.InOrder = err == nil && w.c.enterGate(w.v, w.part, &w.pass)
	return write, err
}

// base returns the newest of the local record and those of the majority that was read. replaces says
// that the write has to replace the local record, even if the operation has no effect.
func (w *writeOp) base(s *replica.Scratch) (o *vclock.Object, replaces bool) {
	r, held, seen := w.c.o.Replica, &s.Object, w.seen
	if seen == nil || w.reconciled || held.Term == w.grant.Tenure.Term {
		return held, false
	}
	r.Forget(w.key.DB, seen)
	filling := w.c.own.Lacks(w.part)&owner.LacksPast != 0
	switch {
	case held.Term|seen.Term == 0:
		if held.Covers(seen) {
			return held, false
		}
		vclock.Merge(&s.Merged, held, seen)
		return &s.Merged, false
	case seen.Term == 0 && filling: // the local record may be a deleted one of an old disk
		replaces = true
	case seen.Paged(), !r.Follows(seen, held), r.Forgotten(w.key, seen) && !filling:
		return held, false
	}
	s.Merged.Set(seen)
	return &s.Merged, replaces
}

// repeat has the replicas acknowledge a record of the present term once more. That confirms both the
// record and the term.
func (w *writeOp) repeat(s *replica.Scratch) {
	switch w.outcome = runStored; {
	case w.isAlone():
	case s.Object.Paged():
		w.enc = s.Object.AppendPart(w.enc[:0], nil)
	default:
		w.enc = append(w.enc[:0], record(s)...)
	}
}

// skipsConfirmation is true only where a simulation leaves out a rule.
func (w *writeOp) skipsConfirmation(o *vclock.Object) bool {
	if o.Term != 0 && o.Term != w.grant.Tenure.Term {
		if w.op == opTakeOver {
			return !w.c.keeps(term.CarryJournal)
		}
		return !w.c.keeps(term.Carry) && w.role != forBranch
	}
	return !w.c.keeps(term.Confirm) || !w.c.keeps(term.Fresh) && w.c.pending.count() == 0
}

// overruled is the second run of a default write that has met a strict record. A leader may have read
// the first run, so the outcome is unknown. The local copy takes the record, and the next write is strict.
func (w *writeOp) overruled(s *replica.Scratch) ([]byte, error) {
	w.outcome = runBeaten
	s.Other.Set(w.seen)
	return w.c.o.Replica.MergeStrict(s, w.key, replica.Trust{}, nil)
}

// strictError returns what a client is told of a strict write that has failed. Unless an effect was
// stored, the outcome is known.
func (w *writeOp) strictError(err error) error {
	if w.role != forBranch && errors.Is(err, op.ErrTimeout) && !w.hasUnknownOutcome() {
		return op.ErrNoQuorum
	}
	return err
}

// hasUnknownOutcome reports whether a write may have had an effect, here or at the node that has the lead.
func (w *writeOp) hasUnknownOutcome() bool {
	isStored := w.wrote && !w.idle && w.c.keeps(term.Unknown)
	return isStored || w.state == writeLeading
}
