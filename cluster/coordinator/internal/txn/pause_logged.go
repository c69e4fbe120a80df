package txn

import (
	"bytes"
	"context"
	"time"

	"kvstore/cluster/coordinator/internal/logged"
	"kvstore/cluster/coordinator/internal/writes"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica/hold"
)

// With one replicated log, a program that lists keys takes one of two ways:
//
//	on an image      It reads all its keys from an image of the local copy. It claims nothing, and commits nothing.
//	behind the gate  It runs at the leader, which alone pauses its other writes until the run has its index.
//
// The first listing voids a run that has not written, and the next run is on an image. A step that an image cannot serve
// voids that run too, and all later ones close the gate.

var errListsOtherwise = op.Internal("the transaction has to list its keys in another way")

// moment is a snapshot of the local copy of a log; see keyspace.Keyspace.Moment.
type moment interface {
	op.Snapshot
	// Do runs a step that only reads. After an error the step needs the leader.
	Do(*op.Step) error
	// SetTime sets the Unix millisecond by which listed keys have expired.
	SetTime(int64)
	// Confirm is Check that also asks a majority whether the term still lasts.
	Confirm(context.Context) error
}

// listLogged is list for the keys of a log.
func (d *detached) listLogged(writes bool, take op.TakeSnapshot) error {
	switch {
	case d.image != nil && writes:
		return d.learnOfPause()
	case d.image != nil, d.pause != nil:
		return nil
	case writes, d.needsPause, d.local.wrote():
		return d.closeGate(take)
	}
	d.takeImage = take
	return errListsOtherwise
}

// closeGate gives the run its pause. Its lists and its steps then see the same instant.
func (d *detached) closeGate(take op.TakeSnapshot) (err error) {
	if d.needsPause = true; len(d.remotes) > 0 {
		return d.turnToLeader(message.ErrMoved)
	}
	if d.pause, err = d.awaitSnapshot(take, true); err != nil {
		return d.turnToLeader(err)
	}
	if d.local.timedAt == 0 {
		d.beginTime()
	}
	d.pause.(moment).SetTime(d.c.node.Millis(d.local.now))
	return nil
}

// turnToLeader takes the error of a snapshot. A program with a key has a way to the leader already.
func (d *detached) turnToLeader(err error) error {
	if err != message.ErrMoved || d.routed {
		return err
	}
	d.needsLeader = true
	return errListsOtherwise
}

// attemptOnImage is attempt for a program that has listed keys, and has only read so far.
func (d *detached) attemptOnImage(v *quorum.View) error {
	d.reset(v, time.Now(), writes.CommitLease)
	d.run = d.newRun(writes.CommitLease)
	defer d.endBranches()
	image, err := d.awaitSnapshot(d.takeImage, false)
	if err != nil {
		return d.turnToLeader(err)
	}
	defer image.Close()
	d.image, d.hasListed, d.flushWatch.dbs = image.(moment), true, hold.All
	switch d.runProgram(); {
	case d.err != nil:
		return d.err
	case d.publisher != nil && !d.discarded: // its messages need a place among the commits
		return d.learnOfPause()
	case d.hasMetFlush():
		return errFlush
	}
	return nil
}

// readImage is do for a run on an image.
func (d *detached) readImage(steps []op.Step) error {
	for i := range steps {
		s := &steps[i]
		if !d.c.logs.Covers(d.local.v, s.DB) {
			return logged.ErrMixed
		}
		if d.image.Do(s) != nil {
			return d.learnOfPause()
		}
		if s.Later != nil {
			*s.Later = bytes.Clone(s.Out)
		}
	}
	return nil
}

func (d *detached) hasGate() bool { return d.pause != nil && d.local.hasOneLog() }

// openGate lets other writes go on once a logged branch has its index.
func (b *branch) openGate() {
	if t := b.txn; t != nil && t.slow != nil && t.slow.hasGate() {
		t.slow.pause.Close()
	}
}

// confirmGate follows a plain flush, which has no entry. The writes of a later leader would have passed the gate, and be
// flushed although no list has had them.
func (d *detached) confirmGate() error {
	if d.hasGate() && d.pause.(moment).Confirm(d.Context()) != nil {
		return op.ErrTimeout
	}
	return nil
}

// passGate is hold.Pause.BeginCommit for the branch of another node. It returns false if the gate stays closed for so long
// that the commit would be late.
func (s *served) passGate() bool {
	pause := &s.c.node.Options.Replica.Holds().Pause
	for late := time.Now().Add(s.levels.Timeout / 2); time.Now().Before(late); {
		over := pause.BeginCommit()
		if over == nil {
			return true
		}
		s.c.awaitClose(over, time.Until(late))
	}
	return false
}
