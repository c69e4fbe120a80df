package writes

import (
	"kvstore/cluster/coordinator/lineage"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/op"
	"kvstore/cluster/owner"
	"kvstore/cluster/owner/term"
	"kvstore/cluster/replica"
	"kvstore/cluster/vclock"
)

// Only registers need this file; cluster/DESIGN.md lists the others.

// needsRegister reports whether a write without a log has to run as strict.
func (w *writeOp) needsRegister(held *vclock.Object) bool {
	mayBeAsked := w.To.Levels.Mode == op.Strict || w.c.node.HasStrictKeys()
	mayBeStrict := mayBeAsked || held.Term != 0 || w.seen != nil
	return mayBeStrict && w.isStrict(held) || w.awaitsEntry()
}

// isStrict reports whether the write has to run as strict.
func (w *writeOp) isStrict(held *vclock.Object) bool {
	return w.To.Strict || w.purpose.isStrict(w, held.Term != 0 || w.seen != nil && w.seen.Term != 0)
}

// applyStrict is Apply for a strict write.
func (w *writeOp) applyStrict(s *replica.Scratch) ([]byte, error) {
	if w.wrote {
		return w.overruled(s)
	}
	if !w.To.Strict {
		if err := w.rep.BecomeStrict(!w.onlyReads); err != nil {
			return nil, err
		}
	}
	if err := w.admit(s); err != nil {
		return nil, err
	}
	o, replaces := w.base(s)
	if err := w.runner.Admit(w.Cmd.Attempt, o); err != nil {
		return nil, err
	}
	w.beginLink(o)
	w.beginLongRun(s)
	inherited, err := w.runner.RunStrict(s, o, replaces)
	if err == message.ErrExpiring {
		return nil, w.holdFor(err, s)
	} else if err != nil {
		return nil, err
	}
	w.endLongRun(s)
	inquires := w.Cmd.Op == lineage.Inquire
	if inquires {
		w.answerInquiry(o)
	}
	w.idle = w.call.Does() == op.NoEffect || w.call.IsImplied()
	if w.isDeclined() && w.keeps == nil {
		if w.keeps = keepsAll; w.mayKeep(o) && !w.read {
			return nil, w.holdFor(errReadFirst, s)
		}
	}
	switch {
	case w.call.Does() != op.NoEffect:
		err = w.runner.MakeVersion(o, inherited)
	case inquires && w.c.node.KeepsRule(term.Force):
		err = w.runner.Carry(o, inherited)
	case w.skipsConfirmation(o):
		w.outcome = runConfirmed
		return nil, nil
	case o.Term == 0:
		if !w.read {
			w.agreed = nil // it was confirmed before this write began
		}
		return w.keepMerged(s, o, o != &s.Object)
	case o.Term == w.To.Grant.Tenure.Term && o == &s.Object:
		w.repeat(s)
		return nil, nil
	case o == &s.Object && w.mayKeep(o) && w.c.node.IsDecided(w.To.Key.Token, o):
		w.outcome = runConfirmed // its read has confirmed the term
		return nil, nil
	default:
		err = w.runner.Carry(o, inherited)
	}
	if err != nil {
		return nil, err
	}
	if inquires {
		o.Barred = max(o.Barred, lineage.BarredBy(w.Cmd.Args))
	}
	if w.endLink(o); w.call.Notifies != 0 {
		expired := o == &s.Object && !w.call.Exists && w.rep.EndsExpired(s, w.To.Key, w.call.Now)
		if expired || !w.idle {
			w.noteChange(expired)
		}
	}
	w.outcome, s.Reported = runStored, true
	write, err := w.store(s, o)
	if err == nil && o.Paged() && !w.To.IsAlone() {
		w.c.queues.hold(w) // until it is sent: replicas need the parts in order
	}
	if err == nil {
		w.rep.BeginUnacked(w.To.Key)
		w.rep.OfferLink(w.To.Key.Token, w.link)
	}
	s.InOrder = err == nil && w.c.reads.EnterBarrier(s, w.To.View, w.To.Partition, &w.pass)
	return write, err
}

// isDeclined reports whether the run of a client's write counts as a read.
func (w *writeOp) isDeclined() bool {
	isOfClient := !w.nested && w.Cmd.Op != lineage.Inquire
	return w.call.Does() == op.NoEffect && isOfClient && !w.runner.Settles()
}

func keepsAll(*vclock.Object) bool { return true }

// mayKeep reports whether the write asks a majority about a record of an earlier term, instead of storing it again.
func (w *writeOp) mayKeep(o *vclock.Object) bool {
	if w.keeps == nil || !w.To.Strict {
		return false
	}
	return o.Term != 0 && o.Term < w.To.Grant.Tenure.Term && w.keeps(o)
}

// base returns the newest of the local record and those of the majority that was read. replaces says
// that the write has to replace the local record, even if the operation has no effect.
func (w *writeOp) base(s *replica.Scratch) (o *vclock.Object, replaces bool) {
	r, held, seen := w.c.node.Options.Replica, &s.Object, w.seen
	if seen == nil || w.reconciled || held.Term == w.To.Grant.Tenure.Term {
		return held, false
	}
	r.Forget(w.To.Key, seen)
	filling := w.c.node.Owner.Lacks(w.To.Partition)&owner.LacksPast != 0
	switch {
	case held.Term|seen.Term == 0:
		if held.Covers(seen) {
			return held, false
		}
		vclock.Merge(&s.Merged, held, seen)
		return &s.Merged, false
	case seen.Term == 0 && filling: // the local record may be a deleted one of an old disk
		replaces = true
	case seen.Paged(), !r.Follows(seen, held), r.Forgotten(w.To.Key, seen) && !filling:
		return held, false
	}
	s.Merged.Set(seen)
	return &s.Merged, replaces
}

// repeat has the replicas acknowledge a record of the present term once more. That confirms both the
// record and the term.
func (w *writeOp) repeat(s *replica.Scratch) {
	switch w.outcome, w.link = runStored, w.link[:0]; {
	case w.To.IsAlone():
	case s.Object.Paged():
		w.enc = s.Object.AppendPart(w.enc[:0], nil)
	default:
		w.enc = append(w.enc[:0], message.Record(s)...)
	}
}

// skipsConfirmation is true only where a simulation leaves out a rule.
func (w *writeOp) skipsConfirmation(o *vclock.Object) bool {
	if o.Term != 0 && o.Term != w.To.Grant.Tenure.Term {
		if w.Cmd.Op == opTakeOver {
			return !w.c.node.KeepsRule(term.CarryJournal)
		}
		return !w.c.node.KeepsRule(term.Carry) && !w.nested
	}
	return !w.c.node.KeepsRule(term.Confirm) || !w.c.node.KeepsRule(term.Fresh) && w.c.node.Waiters.Count() == 0
}

// overruled is the second run of a default write that has met a strict record. A leader may have read
// the first run, so the outcome is unknown. The local copy takes the record, and the next write is strict.
func (w *writeOp) overruled(s *replica.Scratch) ([]byte, error) {
	w.outcome = runBeaten
	s.Other.Set(w.seen)
	return w.c.node.Options.Replica.MergeStrict(s, w.To.Key, replica.MergeRule{}, nil)
}
