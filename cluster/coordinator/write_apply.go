package coordinator

import (
	"errors"

	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/version"
	"kvstore/storage/pieces"
)

// Errors that Apply returns for a write that cannot run yet. Nothing was stored.
var (
	// errQueued: the write has joined the queue of its key. Another goroutine may be running it.
	errQueued = errors.New("the write waits for another one of its key")
	// errDamaged: the local record has to be replaced first.
	errDamaged = errors.New("the record has to be replaced first")
	// errNeedsLead: another node may have the partition's lead.
	errNeedsLead = errors.New("another node may have the partition's lead")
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

// depends reports whether the reply or the effect depends on the value that was there.
func (w *writeOp) depends() bool { return w.op.Depends == nil || w.op.Depends(w.args) }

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
func (w *writeOp) admit() error {
	// A second run has its place in the order of writes already.
	if q := &w.c.queues; q.open.Load() != 0 && !w.holds && !w.wrote && w.owner == nil {
		if err := q.join(w); err != nil {
			return err
		}
	}
	needs := w.v.states[w.part].needs.Load()
	if count := needs &^ needsMask; count != w.leadCount && !w.wrote {
		w.leadCount, w.read, w.agreed = count, false, nil // another node may have replaced what was read
	}
	var err error
	switch {
	case w.record == recordDamaged:
		err = errDamaged
	case w.query != nil && !w.strict:
		return nil
	case needs&needsLead != 0 && !w.wrote && w.mustLead():
		err = errNeedsLead
	case !w.read && !w.wrote && !w.strict && w.mustRead():
		err = errReadFirst
	default:
		return nil
	}
	w.c.queues.hold(w)
	return err
}

// mustRead reports whether the operation depends on a value of which this node may have missed the
// latest version. A fallback has only seen what was written while replicas were down. In strict mode,
// at a level at which any two writes meet, a quorum is read always: a node knows that a partition is
// settled only as long as it agrees with the others about which nodes are alive.
func (w *writeOp) mustRead() bool {
	foreign := w.v.local[w.part] < 0
	place := &w.v.placements[w.part]
	unsure := w.v.isUnsettled(w.part) || w.levels.Mode == op.Strict && place.overlap(w.levels.W, w.levels.W)
	return (foreign || place.n > 1 && unsure) && (w.depends() || !foreign && w.awaitsTurn(needsCatchUp))
}

// Apply implements replica.Task: it runs the operation under the key's lock and returns the object to
// store.
func (w *writeOp) Apply(s *replica.Scratch) ([]byte, error) {
	if w.kept && w.isGivenUp() { // it may have waited
		return nil, errExpired
	}
	if v := w.c.view.Load(); v != w.v && (v.changed(w.part, w.v) || v.leaving && w.isForwarded()) {
		return nil, errMoved
	}
	if (w.levels.Mode == op.Strict || s.Object.Term != 0 || w.seen != nil) && w.isStrict(&s.Object) {
		return w.applyStrict(s)
	}
	if err := w.admit(); err != nil {
		if err == errReadFirst && s.Object.Collection.Used && !w.v.ignoreForeign(w.part, s) {
			w.enc = append(w.enc[:0], record(s)...) // the answers are compared with it
		}
		return nil, err
	}
	if w.v.ignoreForeign(w.part, s) {
		w.c.NoteLostRecords(w.part)
	}
	o, merged := &s.Object, false
	if w.seen != nil && !w.seen.Empty() {
		w.c.o.Replica.Forget(w.key.DB, w.seen)
		if merged = !o.Covers(w.seen); merged {
			version.Merge(&s.Merged, o, w.seen)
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
	if w.c.isAbandoned(w.sending) { // the process may have stood still before the event got its time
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

// store returns the object for Apply to store, together with hints for the replicas that do not get it.
func (w *writeOp) store(s *replica.Scratch, o *version.Object) ([]byte, error) {
	write, err := w.encode(s, o)
	if err != nil || w.hinted == 0 {
		return write, err
	}
	return write, w.addHints(s)
}

// keepMerged ends a run without effect. It stores the object if other replicas have added to it.
func (w *writeOp) keepMerged(s *replica.Scratch, o *version.Object, merged bool) (write []byte, err error) {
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
		w.noteNoEffect(o)
	}
	return write, err
}

// run runs the operation on the object of s, or on a merge into it.
func (w *writeOp) run(s *replica.Scratch, o *version.Object) error {
	c := w.newCall(s)
	c.Load(o, w.began.UnixMilli(), s.Buf[:0])
	return c.Do(w.op)
}

// newCall prepares a run, except for the value of the key.
func (w *writeOp) newCall(s *replica.Scratch) *op.Run {
	c := &w.call
	c.Reset()
	c.Args, c.Key, c.DB, c.Proto = w.args, w.key.Name, w.key.DB, w.proto
	c.ClusterID, c.MaxValue, c.Notifies = w.v.ring.ClusterID, w.c.o.MaxValue, w.c.notifies()
	w.scratch = s
	c.OpenWith(w, nil)
	return c
}

// noteNoEffect notes what a run saw that changed nothing. Unless a quorum is known to hold that, the
// write holds its key until it is.
func (w *writeOp) noteNoEffect(o *version.Object) {
	w.enc = w.enc[:0]
	if !o.Empty() {
		w.enc = o.Append(w.enc)
	}
	if w.read && w.seen != nil && w.seen.Covers(o) || w.agreed != nil && w.agreed.Covers(o) && (w.read || w.query == nil) {
		w.outcome = runConfirmed
		return
	}
	w.outcome = runNoEffect
	if !w.isAlone() {
		w.c.queues.hold(w)
	}
}

// keepBefore keeps the object as it was before the run, if a second run may need it: the effect of an
// operation on a number cannot be taken out of a counter otherwise.
func (w *writeOp) keepBefore(o *version.Object) {
	w.before = w.before[:0]
	if w.call.Does() != op.Adds && w.depends() && !w.isAlone() {
		if _, isNumber := version.ParseInt(w.call.Value); isNumber {
			w.before = o.Append(w.before)
		}
	}
}
