package txn

import (
	"bytes"
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/internal/writes"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/storage/vary"
)

// errDetach voids a run under locks. The next one has a goroutine.
var errDetach = op.Internal("the transaction has to wait, which an event loop cannot")

// txn is a transaction at the node that runs its program. It implements Tx.
type txn struct {
	c              *Coordinator
	job            *writes.Job // the request: has the program, and takes the reply to the client
	routed         bool        // this node was chosen as the soft primary of w.part
	programs       op.Programs
	local          *branch
	unacked        *atomic.Int32              // the counter in groupCommits that has the transaction, or nil
	slow           *detached                  // nil while the transaction runs on the goroutine that has submitted it
	isOpen         bool                       // see op.Programs.Keys; known in a group
	token          ring.Token                 // of its first key; likewise
	tiedKeys       []ring.Token               // that tie it to a group; likewise
	tiesAll        bool                       // these are all that it declares
	isWide         bool                       // see op.IsWide; likewise
	usesOtherNodes bool                       // as soft primaries; likewise
	addKey         func(db uint8, key []byte) // to tiedKeys; it is allocated once
	entrant
	warming
	programRun

	first       replica.Key  // see noteFirst; only if the transaction is not routed
	publication *publication // from the place of a run's messages until they are sent or dropped
}

// programRun is what the program has done in the present run, with or without a goroutine. reset replaces all of it.
type programRun struct {
	err       error // why it is void
	steps     int
	hasFirst  bool // txn.first is that of a write
	discarded bool
	aborted   bool
	after     []func()
	publisher *writes.Job // the last request that has added a message to after, or nil
	rest      uint64      // the number of the ticket that Continue has returned, or 0
}

// runLocked runs the program under the locks of its keys, and stores its effects.
func (t *txn) runLocked(from writes.Arrival) {
	t.reset(t.job.To.View, cmp.Or(t.warmedAt, t.job.Cmd.Began), 0)
	if from == writes.Dequeued {
		t.local.runs = dequeuedTxn
	}
	switch t.run(); {
	case t.err == message.ErrStrict:
		t.job.RaiseToStrict()
		t.err = errDetach
	case t.err != nil, t.aborted:
	case t.belongsElsewhere():
		t.err = message.ErrMoved
	default:
		t.takePlace()
		if t.err = t.commitLocked(); t.err != nil {
			t.dropPlaces()
		}
	}
}

// commitLocked carries out the part of a commit that needs the locks.
func (t *txn) commitLocked() error {
	b := t.local
	s := b.shape(underLocks)
	s.discarded = t.discarded
	switch planCommit(s) {
	case discard:
		return nil
	case directHere:
		return b.store(t.job.To.Deadline, false)
	case journalHere:
		mustWait := t.c.lulls.isOn() || b.written > vary.SmallEffects.Or(op.Large) // see enterRoom
		if !mustWait && b.vote(b.runAlone(t.c.newRunID())) == nil {
			return nil
		}
	case rerunStrict:
		t.job.RaiseToStrict()
	}
	return errDetach
}

// reset prepares a run. Its claims last for lease; with 0 it takes locks instead.
func (t *txn) reset(v *quorum.View, now time.Time, lease time.Duration) {
	t.dropRest()
	t.programRun = programRun{}
	t.local.begin(v, t.job.To.Levels, t.client(), now, lease)
	t.local.txn, t.local.sending = t, t.job.Sending
	_, t.local.isShared = t.programs.(*sharedProgram)
}

// client returns the node to which the client is connected.
func (t *txn) client() ring.NodeID {
	if t.job.HasLocalClient() {
		return t.c.node.Options.Self
	}
	return t.job.To.Origin
}

// run runs the program once.
func (t *txn) run() {
	t.job.SetReply(t.programs.Run(t, t.job.To.Levels, t.job.Cmd.Args, t.job.Reply()[:0]))
	if d := t.slow; d != nil && len(d.postponed) > 0 { // the signature depends on their effects
		began := time.Now()
		d.settleGuesses()
		d.noteWait(began)
	}
	if t.local.runs != batchOfWrites {
		t.signOrWaive()
	}
}

// shortcut returns the request if the node that has forwarded it may answer its client as soon as it
// has stored the effects, else nil. That is so if they all belong to the request's partition.
func (t *txn) shortcut() *writes.Job { return t.shortcutFor(t.job) }

// shortcutFor is shortcut for one of the requests that share a run.
func (t *txn) shortcutFor(j *writes.Job) *writes.Job {
	parts := t.local.partitions
	staysHome := len(parts) == 1 && parts[0].to.Partition == j.To.Partition && parts[0].to.View == j.To.View
	replyCanTravel := len(t.after) == 0 && len(j.Reply()) <= vary.RidingReply.Or(op.Large)
	if j.To.OriginPos < 0 || !staysHome || !replyCanTravel {
		return nil
	}
	return j
}

// committed implements committer for a transaction that is not detached.
func (t *txn) committed(err error) {
	if t.unacked != nil {
		t.unacked.Add(-1)
		t.unacked = nil
	}
	if err != nil {
		t.dropPlaces()
	}
	if isVoid(err) || !t.routed && message.IsDiskRefusal(err) {
		t.detach()
		return
	}
	t.finish(err)
}

// isVoid reports whether an error says that a run has stored nothing, and that another one may succeed.
func isVoid(err error) bool { return err == errDetach || message.TraitsOf(err).Has(message.VoidsRun) }

// finish answers the request.
func (t *txn) finish(err error) {
	if p, after := t.publication, t.after; p != nil {
		t.publication, t.after = nil, nil
		p.send(after, func() { t.finish(nil) })
		return
	}
	if err == nil && !t.discarded {
		t.job.NoteQuorum()
		callAll(t.after)
	}
	if err != nil {
		t.dropRest()
	}
	j := t.job
	if t.job, t.slow, t.after, t.rest = nil, nil, nil, 0; !t.local.large {
		t.c.pool.Put(t)
	}
	j.Finish(err)
}

// belongsElsewhere reports whether the request came to this node as a soft primary, and has to go to another.
func (t *txn) belongsElsewhere() bool {
	return t.routed && (t.job.BelongsElsewhere() || t.job.IsMisrouted())
}

// isHome reports whether the request came to this node as the soft primary of a partition.
func (t *txn) isHome(partition ring.Partition) bool {
	return t.routed && partition == t.job.To.Partition
}

// primaryOf returns the soft primary of a partition.
func (t *txn) primaryOf(partition ring.Partition) (ring.NodeID, error) {
	v := t.local.v
	if t.isHome(partition) {
		return v.Self, nil
	}
	usable, prompt, unknown := v.SurveyAt(partition, t.job.To.Levels.W)
	if t.slow != nil {
		for _, id := range t.slow.refusing {
			if pos := v.ReplicaPosition(partition, id); pos >= 0 {
				usable &^= 1 << uint(pos)
			}
		}
	}
	member, _ := t.c.node.SoftPrimary(v, partition, t.job.To.Levels, usable, prompt&usable&v.Placements[partition].All(), unknown, 0)
	switch {
	case member >= 0:
		return v.Ring.Members[v.MemberAt(partition, member)].ID, nil
	case unknown != 0:
		return 0, message.ErrUndecided
	}
	return 0, op.ErrNoQuorum
}

// Do implements Tx.
func (t *txn) Do(steps []op.Step) error {
	if lacksHome := !t.routed && !t.hasFirst; lacksHome && len(steps) > 0 {
		t.noteFirst(steps)
	}
	t.steps += len(steps)
	switch {
	case t.err != nil || len(steps) == 0:
	case t.slow != nil:
		defer t.slow.noteWait(time.Now())
		t.err = t.slow.do(steps)
	case t.steps > vary.LoopSteps.Or(inflight.MaxLoopSteps):
		return t.Detach()
	default:
		t.severalKeys = t.severalKeys || t.routed && !isOnKey(&steps[0], t.job.To.Key)
		t.err = t.local.runLocked(steps)
	}
	for i := range steps {
		if s := &steps[i]; s.Later != nil && len(s.Out) > 0 {
			*s.Later = bytes.Clone(s.Out)
		}
	}
	return t.err
}

// Detached implements Tx.
func (t *txn) Detached() bool { return t.slow != nil }

// Detach implements Tx.
func (t *txn) Detach() error {
	switch {
	case t.err != nil:
	case t.slow == nil:
		t.err, t.isLong = errDetach, true
		t.readsMany = t.steps > vary.SharedReads.Or(maxSharedReads) && !t.local.wrote()
	default:
		defer t.slow.noteWait(time.Now())
		t.err = t.slow.checkOldGuesses()
	}
	return t.err
}

// Discard implements Tx.
func (t *txn) Discard() { t.discarded = true }

// Abort implements Tx.
func (t *txn) Abort() {
	if t.discarded, t.aborted = true, true; t.err == op.ErrUnwanted {
		t.err = nil
	}
}

// CommitLast implements Tx.
func (t *txn) CommitLast(db uint8, key []byte) {
	b := t.local
	b.moves = true
	if d := t.slow; d != nil && t.err == nil && !d.isStrict {
		if t.err = d.probeAll(); t.err != nil {
			return
		}
		d.last, t.err = d.primaryOf(b.v.Ring.PartitionOf(ring.TokenOf(db, key)))
	}
}

// AfterCommit implements Tx.
func (t *txn) AfterCommit(fn func()) { t.after = append(t.after, fn) }

// Continue implements Tx.
func (t *txn) Continue(rest op.Pages) (op.Ticket, error) {
	if t.rest = t.c.writes.KeepRest(rest); t.rest == 0 {
		return op.Ticket{}, op.ErrOverloaded
	}
	return op.Ticket{Node: t.c.node.Options.Self, Number: t.rest}, nil
}

// dropRest drops the rest of the reply of a run that does not count.
func (t *txn) dropRest() {
	if t.rest != 0 {
		t.c.writes.DropRest(t.rest)
		t.rest = 0
	}
}

// Context implements Tx.
func (t *txn) Context() context.Context { return t.c.node.Tasks.Context() }
