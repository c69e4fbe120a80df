package writes

import (
	"errors"
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/op"
	"kvstore/cluster/owner/term"
)

// isAskedStrict reports whether the levels or the name of the key make the first run strict. The node of the
// client may not have known the prefix yet.
func (w *writeOp) isAskedStrict() bool {
	return !w.wrote && (w.c.node.MakesStrict(w.To.View, w.To.Partition, w.To.Levels) || w.c.node.IsAlwaysStrict(w.To.Key.DB, w.To.Key.Name))
}

// awaitsEntry reports whether an entry of the journal holds the key, and may be about to make it strict.
func (w *writeOp) awaitsEntry() bool {
	return w.c.txns.IsInJournal(w.To.View, w.To.Partition, w.To.Key.Token) && !w.wrote && !w.onlyReads
}

// awaitTerm enters the state electing. With a term the write waits for its journal or its log there.
func (w *writeOp) awaitTerm() {
	w.Keep()
	c, partition, left := w.c, w.To.Partition, w.To.Deadline.RefusesIn(time.Now())
	err := w.rep.FindMajority()
	if err == nil && w.To.Grant.Tenure != nil { // a failed disk cannot finish its entries, but the next replica can
		err = c.node.Options.Replica.WriteError(func() bool { return true })
	}
	if err != nil {
		w.enter(w.end(err))
		return
	}
	v, key, grant := w.To.View, w.To.Key, c.node.Owner.Share(&w.To.Grant)
	log, hasTerm := c.logs.LogOf(v, key.DB, key.Token), grant.Tenure != nil
	awaitsJournal := hasTerm && (log == nil || w.entry.IsAdmitted(grant.Tenure))
	id, ok := w.park()
	if !ok {
		c.node.Owner.Release(&grant)
		w.enter(w.end(op.ErrChanging))
		return
	}
	c.node.Timers.Set(id, inflight.WakeDeadline, left)
	if awaitsJournal {
		c.txns.AwaitJournal(v, partition, key.Token, grant, id)
		return
	}
	if c.node.Owner.Release(&grant); hasTerm {
		c.logs.AwaitAdmission(log, id)
	} else {
		c.node.Options.Elections.Want(partition, id)
	}
}

// strictError returns what a client is told of a strict write that has failed. Unless an effect was
// stored, the outcome is known.
func (w *writeOp) strictError(err error) error {
	if !w.nested && errors.Is(err, op.ErrTimeout) && !w.hasUnknownOutcome() {
		return w.Unconfirmed(w.To.Grant.Tenure)
	}
	return err
}

// Unconfirmed returns the error of a strict job that has stored no effect, and that no majority has confirmed. If
// that is because another node has ended the tenure, a majority may well be there. The job then ends like one that has
// had an effect, so that package retry brings it to the next leader.
func (j *Job) Unconfirmed(t *term.Tenure) error {
	isRetried := j.Cmd.Attempt.Name.IsSet() && j.To.Levels.Mode == op.Strict && j.To.Deadline.MayBegin(time.Now())
	if isRetried && t != nil && j.isDeposed(t) {
		return op.ErrTimeout
	}
	return op.ErrNoQuorum
}

// isDeposed reports whether a tenure of the job's key is over. A replicated log may resign before it hears of a later term.
func (j *Job) isDeposed(t *term.Tenure) bool {
	log := j.c.logs.LogOf(j.To.View, j.To.Key.DB, j.To.Key.Token)
	return t.Term < j.c.node.Options.Terms.Of(j.To.Key.Token).Promised() || log != nil && !log.Status().ServesIn(t.Term)
}

// hasUnknownOutcome reports whether a write may have had an effect, here or at the node that has the lead.
func (w *writeOp) hasUnknownOutcome() bool {
	isStored := w.wrote && !w.idle && w.c.node.KeepsRule(term.Unknown)
	return isStored || w.state == writeLeading
}
