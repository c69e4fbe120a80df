package txn

import (
	"time"

	"kvstore/cluster/coordinator/internal/logged"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/op"
	"kvstore/cluster/replica/hold"
)

// Claims protect the keys that a run has used, but not its knowledge that no other key exists. So a run that lists keys
// and writes pauses all other strict writes, from its first listing to the end of its commit; see hold.Pause. Most
// programs that list keys only read. So the first run goes without a pause, unless its program asks for one.
// pause_seal.go has the commit of such a run, and pause_logged.go what differs with one replicated log.

var errPaused = op.Internal("the transaction has met the pause of another one")

// listing is what a run has done with lists of keys.
type listing struct {
	hasListed bool        // without a pause
	pause     op.Snapshot // nil unless the run has one
	image     moment      // nil unless the run reads all its keys there
}

// listingNeeds is what the runs so far have shown about the lists of a program.
type listingNeeds struct {
	needsPause  bool            // a run has listed keys, and written
	needsLeader bool            // the program has no key, and this node cannot list for it
	takeImage   op.TakeSnapshot // nil unless a run has listed the keys of a log
}

// List implements Tx.
func (t *txn) List(writes bool, take op.TakeSnapshot) (op.Snapshot, error) {
	if t.Detach() != nil {
		return nil, t.err
	}
	d := t.slow
	if d.flushWatch.dbs = hold.All; t.c.logs.Covers(t.job.To.View, 0) && !t.isLogged() {
		t.err = logged.ErrMixed
	} else if t.local.hasOneLog() {
		t.err = d.listLogged(writes, take)
	} else {
		t.err = d.list(writes, take)
	}
	if d.image != nil {
		return d.image, t.err
	}
	return d.pause, t.err
}

func (d *detached) list(writes bool, take op.TakeSnapshot) (err error) {
	switch {
	case d.pause != nil:
		return nil
	case !writes && !d.needsPause:
		d.hasListed = true
		return nil
	case d.hasListed:
		return d.learnOfPause()
	}
	d.pause, err = d.awaitSnapshot(take, true)
	return err
}

// awaitSnapshot takes a snapshot. Its time counts neither for the timeout nor as that of the program.
func (d *detached) awaitSnapshot(take op.TakeSnapshot, pauses bool) (op.Snapshot, error) {
	began := time.Now()
	d.c.node.Options.EndTurn()
	s, err := take(d.Context(), pauses)
	d.excuse(time.Since(began))
	d.noteWait(began)
	return s, err
}

// learnOfPause voids a run that has listed keys without the pause that it needs.
func (d *detached) learnOfPause() error {
	d.needsPause = true
	return message.ErrConflict
}

// checkListings returns nil if the run may store effects that rest on its listings.
func (d *detached) checkListings(writes bool) error {
	switch {
	case d.pause == nil && d.hasListed && writes:
		return d.learnOfPause()
	case d.pause != nil && d.pause.Check(d.Context()) != nil:
		return message.ErrUndecided
	}
	return nil
}

// checkPause is checkListings for a branch that has been busy since.
func (b *branch) checkPause() error {
	if b.txn == nil || b.txn.slow == nil {
		return nil
	}
	return b.txn.slow.checkListings(true)
}

// commitUnlessPaused commits a run, except during the pause of another one. The run then gives up its keys, which that
// one may need. If it meets a pause again it waits with its claims, or frequent pauses would never let a long run end.
func (d *detached) commitUnlessPaused(s shape) error {
	if s.effect != strictEffect || d.pause != nil || d.flushed {
		return d.commitUnlessLull(s)
	}
	pause := &d.c.node.Options.Replica.Holds().Pause
	for pause.BeginCommit() != nil {
		if !d.hasMetPause || d.local.isShared {
			return errPaused
		}
		d.awaitPause()
	}
	defer pause.EndCommit()
	return d.commitUnlessLull(s)
}

// awaitPause waits for the end of the present pause.
func (d *detached) awaitPause() {
	began := time.Now()
	d.c.node.Options.EndTurn()
	if over := d.c.node.Options.Replica.Holds().Pause.Over(); over != nil {
		<-over
	}
	d.hasMetPause = true
	d.excuse(time.Since(began))
}

// HoldsKeys reports whether this node leads a journal whose entries it has not applied.
func (c *Coordinator) HoldsKeys() bool { return c.journals.held.Load() > 0 }
