package writes

import (
	"bytes"

	"kvstore/cluster/coordinator/lineage"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/op"
	"kvstore/cluster/owner"
	"kvstore/cluster/replica"
	"kvstore/cluster/vclock"
)

// Errors that Apply returns for a write that cannot run yet. Nothing was stored.
var (
	// errQueued: the write has joined the queue of its key. Another goroutine may be running it.
	errQueued = op.Internal("the write waits for another one of its key")
	// errDamaged: the local record has to be replaced first.
	errDamaged = op.Internal("the record has to be replaced first")
	// errNeedsLead: another node may have the partition's lead, or the next ring may give it to one.
	errNeedsLead = op.Internal("another node may have the partition's lead")
	// errNeedsTerm: this node has the lead, but no tenure.
	errNeedsTerm = op.Internal("the partition needs a new term")
	// errReadFirst: another node may have written what this one has not seen.
	errReadFirst = op.Internal("the write has to read a quorum first")
)

// Key implements replica.Task.
func (w *writeOp) Key() replica.Key { return w.To.Key }

// ReadsValue implements replica.ValueReader.
func (w *writeOp) ReadsValue() bool { return !w.nested && w.Cmd.Op.DependsOnValue(w.Cmd.Args) }

// MayReplace implements replica.Replacer. Only a first run on a complete copy leaves the record alone.
func (w *writeOp) MayReplace() bool {
	isFirstRun := !w.wrote && w.seen == nil && !w.nested
	return isFirstRun && w.Cmd.Op.MayReplace(w.Cmd.Args) && w.c.node.Owner.Lacks(w.To.Partition) == 0
}

// Repairs implements replica.Repairer: Apply decides what happens to a write that finds a damaged record.
func (w *writeOp) Repairs(err error) bool {
	damaged := message.IsDamage(err)
	if damaged && w.record == recordWhole {
		w.record, w.single = recordDamaged, true
	}
	return damaged
}

// admit returns an error if the write must not run yet. A write that has to ask other nodes first
// holds its key from then on. The caller holds the key's lock.
func (w *writeOp) admit(s *replica.Scratch) error {
	err := w.joinQueue()
	if err != nil {
		return err
	}
	if w.record == recordDamaged {
		err = errDamaged
	} else if w.undecided {
		err = message.ErrUndecided
	} else if w.c.node.Options.Replica.IsFrozen() && !w.wrote {
		err = errNeedsLead
	} else if !w.wrote {
		err = w.getGrant(&s.Object)
	}
	if err == nil {
		return nil
	}
	return w.holdFor(err, s)
}

// holdFor lets the write hold its key while it does what an error of Apply asks for, and returns that error.
func (w *writeOp) holdFor(err error, s *replica.Scratch) error {
	if err == errReadFirst {
		isCompared := s.Object.Collection.Used || w.c.node.MayBeCollected(w.To.Partition, w.Key().Token, s.Stored())
		if w.enc = w.enc[:0]; isCompared && !w.c.node.IgnoreForeign(w.To.View, w.To.Partition, s) {
			w.enc = append(w.enc, message.Record(s)...) // the answers are compared with it
		}
	}
	w.c.queues.hold(w)
	return err
}

// joinQueue returns errQueued if the write waits for another one. A second run has its place in the order of writes already, and
// its grant.
func (w *writeOp) joinQueue() error {
	q := &w.c.queues
	if q.open.Load() == 0 || !w.mayQueue() {
		return nil
	}
	w.c.node.Owner.Release(&w.To.Grant) // of a run that has waited for the disk
	return q.join(&w.Job)
}

func (w *writeOp) mayQueue() bool { return !w.holds && !w.wrote && !w.nested }

// getGrant asks package owner what has to happen before the write runs on a record.
func (w *writeOp) getGrant(held *vclock.Object) error {
	var intent owner.Intent
	switch w.depends = w.Cmd.Op.DependsOnValue(w.Cmd.Args); {
	case w.To.Strict:
		if err := w.c.node.Options.Terms.At(w.To.Partition).Raise(held.Term); err != nil {
			return err
		}
		intent = w.c.replicas.StrictIntent(w.depends, w.To.Key, held)
	case !w.onlyReads:
		intent = w.rep.Intent(w.depends)
	}
	was := w.To.Grant
	need := w.c.node.Owner.Admit(&w.To.Grant, w.To.Lead(), intent)
	if w.To.Strict && w.To.Grant.Tenure != was.Tenure {
		w.writeReads = writeReads{}
	} else if w.To.Grant.Lead != was.Lead {
		w.read, w.agreed = false, nil // another node may have replaced what was read
	}
	switch {
	case need == owner.GetLead, need == owner.GetTerm && w.c.node.HasElections():
		return errNeedsLead
	case need != owner.GetTerm && w.entry.IsLogged():
		return w.admitToLog(need == owner.ReadQuorum && !w.read && w.readsSloppyRecord(held))
	case need == owner.GetTerm, w.To.Strict && !w.c.txns.JournalAdmits(&w.To, w.To.Key):
		return errNeedsTerm
	case need == owner.Nothing && !w.mayKeep(held), w.read:
		return nil
	case w.To.Strict:
		w.c.node.Metrics.StrictCollects.Add(1)
	}
	return errReadFirst
}

// Apply implements replica.Task: it runs the operation under the key's lock and returns the object to
// store.
func (w *writeOp) Apply(s *replica.Scratch) ([]byte, error) {
	if w.Cmd.Kept && w.IsGivenUp() { // it may have waited
		return nil, message.ErrExpired
	}
	if w.BelongsElsewhere() {
		return nil, message.ErrMoved
	}
	if w.entry.IsLogged() {
		return w.applyLogged(s)
	}
	if isMixed := w.c.node.MixesKeys(w.To.View); isMixed && w.meetsLog(&s.Object) {
		return nil, w.turnToLog(s)
	} else if !isMixed && w.needsRegister(&s.Object) {
		return w.applyStrict(s)
	}
	if w.c.node.BarsFallbacks(w.To.Key.DB) && !w.wrote && !w.onlyReads {
		if err := w.rep.BarFallbacks(); err != nil {
			return nil, err
		}
	}
	if err := w.admit(s); err != nil {
		return nil, err
	}
	if w.c.node.IgnoreForeign(w.To.View, w.To.Partition, s) {
		w.c.node.NoteLostRecords(w.To.Partition)
	}
	o, merged := &s.Object, false
	if w.seen != nil && !w.seen.Empty() {
		w.c.node.Options.Replica.Forget(w.To.Key, w.seen)
		if merged = !o.Covers(w.seen); merged {
			vclock.Merge(&s.Merged, o, w.seen)
			o = &s.Merged
		}
	}
	if w.wrote {
		if stands, err := w.amend(o); err != nil {
			return nil, err
		} else if stands {
			return w.store(s, o)
		}
	} else if err := w.runner.Admit(w.Cmd.Attempt, o); err != nil {
		return nil, err
	}
	w.beginLink(o)
	w.beginLongRun(s)
	if err := w.runner.Run(s, o); err != nil {
		return nil, err
	}
	w.endLongRun(s)
	if w.Cmd.Op == lineage.Inquire {
		w.answerInquiry(o)
	}
	if w.call.Does() == op.NoEffect && !w.wrote {
		return w.keepMerged(s, o, merged)
	}
	w.keepBefore(o)
	if err := w.runner.MakeEvent(o); err != nil {
		return nil, err
	}
	if w.isEventLate() {
		return nil, message.ErrExpired
	}
	if w.Cmd.Op.After != nil {
		w.call.Object = o
		w.Cmd.Op.After(&w.call.Call)
	}
	if w.endLink(o); w.call.Notifies != 0 {
		w.noteChange(!merged && !w.wrote && w.rep.EndsExpired(s, w.To.Key, w.call.Now))
	}
	w.outcome, s.Reported = runStored, true
	write, err := w.store(s, o) // after an error the write may wait for the disk, outside the barrier
	if err == nil {
		w.rep.OfferLink(w.To.Key.Token, w.link)
	}
	s.InOrder = err == nil && !merged && w.c.reads.EnterBarrier(s, w.To.View, w.To.Partition, &w.pass)
	return write, err
}

// store returns the object for Apply to store, together with hints for the replicas that do not get it.
func (w *writeOp) store(s *replica.Scratch, o *vclock.Object) ([]byte, error) {
	write, err := w.encode(s, o)
	if err != nil {
		return write, err
	}
	// Replicas that have differed, or have caused a second run, are unlikely to have the base.
	isFirstRun := o == &s.Object && !w.wrote
	if w.proof = w.proof[:0]; isFirstRun && w.rep.WantsProofs() {
		s.ProofTo = &w.proof
	}
	return write, w.rep.AddHints(s, len(w.enc))
}

// keepMerged ends a run without effect. It stores the object if other replicas have added to it.
func (w *writeOp) keepMerged(s *replica.Scratch, o *vclock.Object, merged bool) (write []byte, err error) {
	if merged && o.Term != 0 {
		if err := w.c.node.Options.Replica.Learn(w.To.Key, o); err != nil {
			return nil, err
		}
	}
	if merged {
		write, err = w.store(s, o)
	} else if o.Collection.Used && o.Outlives() && len(s.Stored()) > 0 {
		err = o.Decode(s.Stored()) // the run has cleared expired elements, which only an edit may spread
	}
	if err == nil {
		err = w.noteNoEffect(o)
	}
	return write, err
}

// noteNoEffect notes what a run saw that changed nothing. Unless a quorum is known to hold that, the
// write holds its key until it is, or returns errQueued because a batch will repeat it.
func (w *writeOp) noteNoEffect(o *vclock.Object) error {
	w.enc = w.enc[:0]
	if !o.Empty() {
		w.enc = o.Append(w.enc)
	}
	heldBy := func(quorum *vclock.Object) bool { return quorum != nil && quorum.Covers(o) }
	mayShare := w.read || !w.onlyReads
	quorumHasIt := w.read && heldBy(w.seen)
	if quorumHasIt || mayShare && heldBy(w.agreed) {
		w.outcome = runConfirmed
		return nil
	}
	switch w.outcome = runNoEffect; {
	case w.To.IsAlone():
	case !w.entry.IsLogged() && w.batchUnconfirmed():
		return errQueued
	default:
		w.c.queues.hold(w)
	}
	return nil
}

// keepBefore keeps the object as it was before the run, if a second run may need it: the effect of an
// operation on a number cannot be taken out of a counter otherwise, and spent sums would count again.
func (w *writeOp) keepBefore(o *vclock.Object) {
	w.before = w.before[:0]
	if w.call.Does() != op.Adds && w.depends && !w.To.IsAlone() {
		if _, isInteger := vclock.ParseInt(w.call.Value); isInteger || mayBeFraction(w.call.Value) || o.HasSums(0) {
			w.before = o.Append(w.before)
		}
	}
}

// mayBeFraction reports whether a value looks like a decimal number.
func mayBeFraction(value []byte) bool {
	return len(value) > 0 && len(bytes.TrimLeft(value, "+-.0123456789eE")) == 0
}

// moved decides what follows when the partition has changed before a run, of which nothing was stored.
// A write that has not run goes to another node. The outcome of a first run is not known if this node
// does not store the partition any more.
func (w *writeOp) moved() writeState {
	if !w.wrote {
		return w.end(message.ErrMoved)
	}
	w.To.Follow(w.c.node.View())
	if !w.To.View.Stores(w.To.Partition) || w.c.logs.Covers(w.To.View, w.To.Key.DB) { // the first run is in no log
		return w.end(op.ErrTimeout)
	}
	w.rep.Reassign()
	return writeApplying
}

// encode returns the record that stores o, and sets what the other replicas get.
func (w *writeOp) encode(s *replica.Scratch, o *vclock.Object) (record []byte, err error) {
	if !o.Collection.Used {
		w.enc = o.Append(w.enc[:0])
		return w.enc, nil
	}
	if w.entry.IsLogged() {
		return w.c.node.Options.Replica.EncodeLogged(s, w.To.Key, o)
	}
	if record, err = w.c.node.Options.Replica.Encode(s, w.To.Key, o); err == nil && !w.To.IsAlone() {
		w.enc = s.Opened().AppendPart(w.enc[:0])
	}
	return record, err
}

// isEventLate reports whether the sender may have given up before the write's event got its time. A write
// that has not waited takes that time from its beginning, and needs no second look at the clock.
func (w *writeOp) isEventLate() bool {
	if w.req != nil && !w.Cmd.Kept {
		return w.c.node.HasLeft(w.Sending, w.Cmd.Began)
	}
	return w.c.node.IsAbandoned(w.Sending) || w.signs.IsGivenUp()
}

// noteChange prepares the report of a run that has an effect. expired is Change.Expired. The caller holds
// the key's lock.
func (w *writeOp) noteChange(expired bool) {
	events := w.call.AllEvents()
	wanted := len(events) > 0 || expired || w.call.Notifies&op.EventChange != 0
	if w.change == nil && wanted {
		w.change = w.c.node.BeginChange(w.To.Key, w.Writer())
		w.To.OriginPos = -1 // the reply follows the report
	}
	if w.change != nil {
		w.change.Events, w.change.Expired = events, expired
	}
}

// reportChange reports a write that has ended.
func (w *writeOp) reportChange() {
	switch {
	case w.change != nil:
		w.change.Expired = w.change.Expired && w.err == nil
		w.c.node.EndChange(w.change, w.wrote || w.err == nil)
		w.change = nil
	case w.c.node.Notifies()&op.EventChange == 0, w.idle, w.nested:
	case w.wrote, w.outcome == runStored && w.err == nil: // changes became wanted after the run
		w.c.node.Options.Changed(&nodestate.Change{Key: w.To.Key, Writer: w.Writer()})
	}
}
