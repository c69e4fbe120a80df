package writes

import (
	"kvstore/cluster/coordinator/lineage"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/op"
	"kvstore/cluster/replica"
)

// A write of a key with a replicated log gets the lead and the term like any strict one, and keeps its place in the queue
// of its key. It then runs once on the newest state, and waits for the commit; see package logged.

// Log implements replica.Proposer.
func (w *writeOp) Log() *replica.Log { return w.entry.Log() }

// Propose implements replica.Proposer.
func (w *writeOp) Propose(payload []byte) (index uint64, err error) { return w.entry.Propose(payload) }

// admitToLog is the end of getGrant. A log that serves has all committed effects, so no quorum is read.
func (w *writeOp) admitToLog() error {
	if !w.entry.Admit(w.To.Grant.Tenure) {
		return errNeedsTerm
	}
	return nil
}

// applyLogged is Apply for such a write.
func (w *writeOp) applyLogged(s *replica.Scratch) ([]byte, error) {
	w.To.OriginPos = -1 // no object takes the reply along
	if !w.To.Strict {
		if err := w.rep.BecomeStrict(!w.onlyReads); err != nil {
			return nil, err
		}
	}
	if err := w.admit(s); err != nil {
		return nil, err
	}
	o := &s.Object
	w.entry.See(s.Pending())
	w.beginLongRun(s)
	inherited, err := w.runner.RunStrict(s, o, false)
	if err == message.ErrExpiring {
		return nil, w.holdFor(err, s)
	} else if err != nil {
		return nil, err
	}
	if w.endLongRun(s); w.Cmd.Op == lineage.Inquire {
		w.answerInquiry(o)
	}
	if w.idle = w.call.Does() == op.NoEffect || w.call.IsImplied(); w.call.Does() == op.NoEffect {
		w.outcome = runNoEffect
		return nil, nil
	}
	if err := w.runner.MakeVersion(o, inherited); err != nil {
		return nil, err
	}
	if w.isEventLate() {
		return nil, message.ErrExpired
	}
	if w.call.Notifies != 0 {
		if expired := !w.call.Exists && w.rep.EndsExpired(s, w.To.Key, w.call.Now); expired || !w.idle {
			w.noteChange(expired)
		}
	}
	w.outcome, s.Reported = runStored, true
	return w.encode(s, o)
}

// awaitCommit enters the state committing. The write has its index, so those that wait for it run now.
func (w *writeOp) awaitCommit() {
	if w.Keep(); w.holds {
		w.holds = false
		defer w.c.release(w.To.Key.Token)
	}
	if w.req == nil || w.req.Levels.Timeout == 0 {
		w.To.AllowTransfer(len(w.enc))
	}
	w.signs.KeepOn() // the wait has a deadline of its own
	w.c.logs.Await(&w.entry, &w.To, w.Size(), w)
}

// Committed implements logged.Waiter: it is the step of the state committing. A write without an effect does not run
// again, because later ones of its client may have run.
func (w *writeOp) Committed(err error) {
	if err != nil {
		w.enter(w.end(op.ErrTimeout))
		return
	}
	w.NoteQuorum()
	w.enter(w.end(nil))
}
