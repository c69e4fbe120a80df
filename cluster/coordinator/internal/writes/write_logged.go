package writes

import (
	"kvstore/cluster/coordinator/internal/logged"
	"kvstore/cluster/coordinator/internal/replicate"
	"kvstore/cluster/coordinator/lineage"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/replog"
)

// A write of a key with a replicated log gets the lead and the term like any strict one, and keeps its place in the queue
// of its key. It then runs once on the newest state, and waits for the commit; see package logged.

// Log implements replica.Proposer.
func (w *writeOp) Log() *replica.Log { return w.entry.Log() }

// Propose implements replica.Proposer.
func (w *writeOp) Propose(payload []byte) (index uint64, err error) { return w.entry.Propose(payload) }

// Prepare implements replica.Preparer.
func (w *writeOp) Prepare(payload []byte) { w.entry.Prepare(payload) }

// admitToLog is the end of getGrant. A log that serves has all committed effects, so only a sloppy record may need a quorum.
func (w *writeOp) admitToLog(needsQuorum bool) error {
	switch {
	case !w.entry.Admit(w.To.Grant.Tenure), !w.c.txns.JournalAdmits(&w.To, w.To.Key):
		return errNeedsTerm
	case needsQuorum:
		w.c.node.Metrics.StrictCollects.Add(1)
		return errReadFirst
	}
	return nil
}

// JournalAdmits implements logged.Writes.
func (c *Coordinator) JournalAdmits(to *replicate.Target, k replica.Key) bool {
	return c.txns.JournalAdmits(to, k)
}

// applyLogged is Apply for such a write.
func (w *writeOp) applyLogged(s *replica.Scratch) ([]byte, error) {
	w.entry.Unsign()
	if !w.To.Strict {
		if err := w.rep.BecomeStrict(!w.onlyReads); err != nil {
			return nil, err
		}
	}
	if err := w.admit(s); err != nil {
		return nil, err
	}
	if w.Cmd.Op == lineage.Inquire {
		var err error
		w.outcome = runConfirmed
		w.call.Out, err = w.entry.Inquire(w.Cmd.Args, w.call.Out[:0])
		return nil, err
	}
	o := w.withSeen(s)
	w.entry.See(s.Pending())
	w.beginLongRun(s)
	inherited, err := w.runner.RunStrict(s, o, false)
	if err == message.ErrExpiring {
		return nil, w.holdFor(err, s)
	} else if err != nil {
		return nil, err
	}
	w.endLongRun(s)
	if w.idle = w.call.Does() == op.NoEffect || w.call.IsImplied(); w.call.Does() == op.NoEffect {
		if w.outcome = runConfirmed; w.read && w.readsSloppyRecord(o) {
			return w.keepMerged(s, o, false)
		}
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
	w.SignIn(&w.entry, true)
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
// again here, because later ones of its client may have run.
func (w *writeOp) Committed(err error) {
	switch {
	case err == nil:
		w.NoteQuorum()
	case err == message.ErrMoved && w.onlyReads: // a query asks again
	default:
		w.wrote, err = w.wrote && err != message.ErrMoved, op.ErrTimeout
	}
	w.enter(w.end(err))
}

// SignIn signs the entry of a named job that has its reply. A local client finds that of a transaction in Lost.Reply. mayRide says
// that nothing else has to happen between the commit and the reply, apart from the reports of changes.
func (j *Job) SignIn(entry *logged.Run, mayRide bool) {
	switch name := j.Cmd.Attempt.Name; {
	case !name.IsSet():
	case j.write == nil && j.HasLocalClient():
		entry.Sign(name, nil, 0)
	case mayRide && j.ridesInLog && j.c.node.Notifies() == 0:
		entry.Sign(name, j.Reply(), j.To.OriginID)
	default:
		entry.Sign(name, j.Reply(), 0)
	}
}

// TakeSignedReply answers the client of a forwarded write whose entry is committed, unless the leader's answer has come first.
func (c *Coordinator) TakeSignedReply(s replog.Signature) {
	f, ok := c.node.Waiters.Find(s.Request).(*forwardOp)
	if !ok {
		return
	}
	f.mu.Lock()
	isNamed := f.id == s.Request && f.way.attempt.Name == lineage.Name(s.Name) // an earlier process may have had that id
	if f.mu.Unlock(); isNamed && f.take(s.Request) {
		f.complete(s.Reply, nil)
	}
}
