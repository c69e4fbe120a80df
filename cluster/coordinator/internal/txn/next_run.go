package txn

import (
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/op"
)

// minRuns is how often a transaction runs before conflicts end it, even if one run takes all its time.
const minRuns = 3

// maxRuns bounds the runs that cost a transaction no time, because each has made the next one more likely to commit.
const maxRuns = 64

// endedRun is what decides whether a detached transaction runs again.
type endedRun struct {
	err          error
	number       int   // from 1
	isLast       bool  // another run would reply differently
	isLate       bool  // the transaction's time is over
	hasLearnt    bool  // the next run has more keys, more time or fewer guesses
	refusal      error // of the last disk that has refused a write of any run, or nil
	newRefusal   bool  // this run has met such a disk
	hasElections bool  // a leader with such a disk is about to hand over
	isShared     bool  // it is the run of a group, whose transactions can go on by themselves
}

// nextRun says what follows a run.
type nextRun uint8

const (
	noRun        nextRun = iota // the transaction ends
	redoRun                     // the redos of the run complete it, if it has any
	runAtOnce                   // the run has waited already, or the next one takes another way
	runAfterTick                // a conflict ends with time, and a run may not wait for anything
	runAfterRing                // nodes need time to agree on a ring or a lead
	runAfterLull
	runAfterPause
	runAfterFlush
	runAfterExpiry
	runInRoom
)

// planNextRun chooses what follows a run. With noRun it also returns the outcome of the transaction.
func planNextRun(r endedRun) (nextRun, error) {
	switch {
	case r.isLast:
		return noRun, r.err
	case r.err == errListsOtherwise:
		return runAtOnce, nil
	case r.err == errLull:
		return runAfterLull, nil
	case r.err == errPaused:
		return runAfterPause, nil
	case r.err == errNoRoom:
		return runInRoom, nil
	case r.err == errFlush:
		return r.unlessLate(runAfterFlush, op.ErrContended)
	case r.err == message.ErrExpiring && !r.isShared:
		return r.unlessLate(runAfterExpiry, r.err)
	case r.err == op.ErrTimeout:
		return redoRun, nil
	case isConflict(r.err):
		return r.afterConflict()
	}
	return r.afterFailure()
}

func (r endedRun) afterConflict() (nextRun, error) {
	next := runAtOnce
	if r.number >= maxRuns {
		next = runAfterTick
	}
	if r.number < minRuns || r.hasLearnt {
		return next, nil
	}
	return r.unlessLate(next, op.ErrContended)
}

func (r endedRun) afterFailure() (nextRun, error) {
	lacksNodes := r.err == message.ErrMoved && !r.hasElections || r.err == op.ErrNoQuorum
	switch {
	case r.newRefusal && message.IsDiskRefusal(r.err):
		return runAtOnce, nil
	case r.refusal != nil && lacksNodes:
		return noRun, r.refusal
	case !isVoid(r.err):
		return noRun, r.err
	case r.err == message.ErrMoved:
		return r.unlessLate(runAfterRing, op.ErrChanging)
	}
	return r.unlessLate(runAfterRing, op.ErrNoQuorum)
}

func (r endedRun) unlessLate(next nextRun, outcome error) (nextRun, error) {
	if r.isLate {
		return noRun, outcome
	}
	return next, nil
}

// isConflict reports whether a run has met another one.
func isConflict(err error) bool { return message.TraitsOf(err) == message.Contended|message.VoidsRun }
