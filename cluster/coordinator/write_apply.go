package coordinator

import (
	"errors"

	"kvstore/cluster/op"
	"kvstore/cluster/owner"
	"kvstore/cluster/replica"
	"kvstore/cluster/vclock"
	"kvstore/storage/pieces"
)

// Errors that Apply returns for a write that cannot run yet. Nothing was stored.
var (
	// errQueued: the write has joined the queue of its key. Another goroutine may be running it.
	errQueued = errors.New("the write waits for another one of its key")
	// errDamaged: the local record has to be replaced first.
	errDamaged = errors.New("the record has to be replaced first")
	// errNeedsLead: another node may have the partition's lead, or the next ring may give it to one.
	errNeedsLead = errors.New("another node may have the partition's lead")
	// errNeedsTerm: this node has the lead, but no tenure.
	errNeedsTerm = errors.New("the partition needs a new term")
	// errReadFirst: another node may have written what this one has not seen.
	errReadFirst = errors.New("the write has to read a quorum first")
)

// Key implements replica.Task.
func (w *writeOp) Key() replica.Key { return w.key }

// Size implements replica.Sizer.
func (w *writeOp) Size() int { return sizeOf(w.key.Name, w.args) }

// Keep implements replica.Task: it copies the key and the arguments.
func (w *writeOp) Keep() {
	if w.kept {
		return
	}
	w.kept = true
	w.mem, w.key.Name, w.args = keep(w.mem, w.key.Name, w.args)
}

// sizeOf is what keep copies.
func sizeOf(key []byte, args [][]byte) (size int) {
	size = len(key)
	for _, a := range args {
		size += len(a)
	}
	return size
}

// keep copies a key and arguments into mem, which it grows, and returns all three. The array behind
// args is reused.
func keep(mem, key []byte, args [][]byte) ([]byte, []byte, [][]byte) {
	size := sizeOf(key, args)
	if mem == nil || cap(mem) < size { // a slice of nil is nil, which an empty argument is not
		mem = make([]byte, 0, size)
	}
	mem = append(mem[:0], key...)
	key = mem[:len(key):len(key)]
	for i, a := range args {
		from := len(mem)
		mem = pieces.Append(mem, a)
		args[i] = mem[from:len(mem):len(mem)]
	}
	return mem, key, args
}

// Repairs implements replica.Repairer: Apply decides what happens to a write that finds a damaged record.
func (w *writeOp) Repairs(err error) bool {
	damaged := isDamage(err)
	if damaged && w.record == recordWhole {
		w.record = recordDamaged
	}
	return damaged
}

// admit returns an error if the write must not run yet. A write that has to ask other nodes first
// holds its key from then on. The caller holds the key's lock.
func (w *writeOp) admit(s *replica.Scratch) error {
	// A second run has its place in the order of writes already, and its grant.
	if q := &w.c.queues; q.open.Load() != 0 && w.mayQueue() {
		w.c.own.Release(&w.grant) // of a run that has waited for the disk
		if err := q.join(w); err != nil {
			return err
		}
	}
	var err error
	if w.record == recordDamaged {
		err = errDamaged
	} else if w.undecided {
		err = errUndecided
	} else if w.c.o.Replica.IsFrozen() && !w.wrote {
		err = errNeedsLead
	} else if !w.wrote {
		err = w.getGrant(&s.Object)
	}
	if err == nil {
		return nil
	}
	if err == errReadFirst {
		if w.enc = w.enc[:0]; s.Object.Collection.Used && !w.v.ignoreForeign(w.part, s) {
			w.enc = append(w.enc, record(s)...) // the answers are compared with it
		}
	}
	w.c.queues.hold(w)
	return err
}

func (w *writeOp) mayQueue() bool { return !w.holds && !w.wrote && w.role != forBranch }

// getGrant asks package owner what has to happen before the write runs on a record.
func (w *writeOp) getGrant(held *vclock.Object) error {
	var intent owner.Intent
	switch w.depends = dependsOnValue(w.op, w.args); {
	case w.strict:
		if err := w.c.o.Terms.At(w.part).Raise(held.Term); err != nil {
			return err
		}
		intent = strictIntent(w.depends, held)
	case w.role != forQuery:
		intent = w.intent(w.depends)
	}
	was := w.grant
	need := w.c.own.Admit(&w.grant, w.part, intent)
	if w.strict && w.grant.Tenure != was.Tenure {
		w.writeReads = writeReads{}
	} else if w.grant.Lead != was.Lead {
		w.read, w.agreed = false, nil // another node may have replaced what was read
	}
	switch {
	case need == owner.GetLead:
		return errNeedsLead
	case need == owner.GetTerm, w.strict && !w.journalAdmits(w.key):
		return errNeedsTerm
	case need == owner.Nothing, w.read:
		return nil
	case w.strict:
		w.c.Metrics.StrictCollects.Add(1)
	}
	return errReadFirst
}

// dependsOnValue reports whether the reply or the effect of an operation depends on the value of its key.
func dependsOnValue(o *op.Op, args [][]byte) bool { return o.Depends == nil || o.Depends(args) }

// Apply implements replica.Task: it runs the operation under the key's lock and returns the object to
// store.
func (w *writeOp) Apply(s *replica.Scratch) ([]byte, error) {
	if w.kept && w.isGivenUp() { // it may have waited
		return nil, errExpired
	}
	if w.belongsElsewhere() {
		return nil, errMoved
	}
	mayBeAsked := w.levels.Mode == op.Strict || w.c.prefixes.Load() != nil
	mayBeStrict := mayBeAsked || s.Object.Term != 0 || w.seen != nil
	if mayBeStrict && w.isStrict(&s.Object) || w.awaitsEntry() {
		return w.applyStrict(s)
	}
	if err := w.admit(s); err != nil {
		return nil, err
	}
	if w.v.ignoreForeign(w.part, s) {
		w.c.NoteLostRecords(w.part)
	}
	o, merged := &s.Object, false
	if w.seen != nil && !w.seen.Empty() {
		w.c.o.Replica.Forget(w.key.DB, w.seen)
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
	}
	if err := w.run(s, o); err != nil {
		return nil, err
	}
	if w.call.Does() == op.NoEffect && !w.wrote {
		return w.keepMerged(s, o, merged)
	}
	w.keepBefore(o)
	if err := w.makeEvent(o); err != nil {
		return nil, err
	}
	if w.isEventLate() {
		return nil, errExpired
	}
	if w.op.After != nil {
		w.call.Object = o
		w.op.After(&w.call.Call)
	}
	if w.call.Notifies != 0 {
		w.noteChange(!merged && !w.wrote && w.endsExpired(s, w.key, w.call.Now))
	}
	w.outcome, s.Reported = runStored, true
	write, err := w.store(s, o) // after an error the write may wait for the disk, outside the gate
	s.InOrder = err == nil && !merged && w.c.enterGate(w.v, w.part, &w.pass)
	return write, err
}

// belongsElsewhere reports whether the write has to be routed again. Every run asks it once it has the key: a
// write that ran here would overtake the earlier ones of its client that were turned away.
func (w *writeOp) belongsElsewhere() bool {
	v := w.c.view.Load()
	if v == w.v {
		return false
	}
	isTurnedAway := v.leaving && w.isForwarded()
	return isTurnedAway || v.changed(w.part, w.v)
}

// store returns the object for Apply to store, together with hints for the replicas that do not get it.
func (w *writeOp) store(s *replica.Scratch, o *vclock.Object) ([]byte, error) {
	write, err := w.encode(s, o)
	if err != nil || w.hinted == 0 {
		return write, err
	}
	return write, w.addHints(s, len(w.enc))
}

// keepMerged ends a run without effect. It stores the object if other replicas have added to it.
func (w *writeOp) keepMerged(s *replica.Scratch, o *vclock.Object, merged bool) (write []byte, err error) {
	if merged && o.Term != 0 {
		if err := w.c.o.Replica.Learn(s, w.key, o); err != nil {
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
// write holds its key until it is, or returns errQueued because a gathering will repeat it.
func (w *writeOp) noteNoEffect(o *vclock.Object) error {
	w.enc = w.enc[:0]
	if !o.Empty() {
		w.enc = o.Append(w.enc)
	}
	heldBy := func(quorum *vclock.Object) bool { return quorum != nil && quorum.Covers(o) }
	mayShare := w.read || w.role != forQuery
	quorumHasIt := w.read && heldBy(w.seen)
	if quorumHasIt || mayShare && heldBy(w.agreed) {
		w.outcome = runConfirmed
		return nil
	}
	switch w.outcome = runNoEffect; {
	case w.isAlone():
	case w.gatherUnconfirmed():
		return errQueued
	default:
		w.c.queues.hold(w)
	}
	return nil
}

// keepBefore keeps the object as it was before the run, if a second run may need it: the effect of an
// operation on a number cannot be taken out of a counter otherwise.
func (w *writeOp) keepBefore(o *vclock.Object) {
	w.before = w.before[:0]
	if w.call.Does() != op.Adds && w.depends && !w.isAlone() {
		if _, isNumber := vclock.ParseInt(w.call.Value); isNumber {
			w.before = o.Append(w.before)
		}
	}
}

// moved decides what follows when the partition has changed before a run, of which nothing was stored.
// A write that has not run goes to another node. The outcome of a first run is not known if this node
// does not store the partition any more.
func (w *writeOp) moved() writeState {
	if !w.wrote {
		return w.end(errMoved)
	}
	w.v = w.c.view.Load()
	if !w.v.stores(w.part) {
		return w.end(op.ErrTimeout)
	}
	w.reassign()
	return writeApplying
}
