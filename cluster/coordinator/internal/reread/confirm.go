package reread

import (
	"slices"
	"time"

	"kvstore/cluster/ring"
	"kvstore/storage/invariant"
	"kvstore/storage/vary"
)

const (
	// absentWithin bounds the two rounds if a key has no record. After a longer time it may have been written and
	// deleted, and have lost its tombstone: the least repair.tombstone_age is a second, and clocks differ by half of that.
	absentWithin = 500 * time.Millisecond
	// staleAfter is the age from which answers then do not count for the first round. It is also when a script is
	// first checked, since versions that do not belong together may have led it into an endless loop.
	staleAfter = absentWithin / 4
)

// runAndWait runs the program on a goroutine, and reports whether its reply counts.
func (r *run) runAndWait(out []byte) (_ []byte, ok bool) {
	r.mayBlock = true
	if out = r.runOnce(out); r.err != nil {
		return out, false
	}
	for left := r.planRounds(); left > 0 && !r.needsNoRound(); left-- {
		if r.askAndWait(nil) != nil {
			return out, false
		}
		r.forgetAnswers()
	}
	return out, r.isUndisturbed()
}

// beginConfirming follows a program that has run on an event loop. It ends with finish.
func (r *run) beginConfirming() {
	switch {
	case r.reply == nil:
		r.roundsLeft = r.planRounds()
		r.nextRound()
	case len(r.away) > 0:
		r.round.begin(r.away)
	default:
		r.completeReply()
	}
}

func (r *run) nextRound() {
	if r.roundsLeft == 0 || r.needsNoRound() {
		r.finish(r.isUndisturbed())
		return
	}
	r.roundsLeft--
	r.round.begin(nil)
}

// roundEnded takes the outcome of a round.
func (r *run) roundEnded(ok bool) {
	if ok && r.isAllAway && r.inOneBatch {
		r.atOneMoment = len(r.keys)
	}
	if r.steady = 0; ok && r.round.isSteady {
		r.steady = len(r.keys)
	}
	switch r.confirmed = len(r.keys); {
	case r.mayBlock:
		r.outcome <- ok
	case !ok:
		r.finish(false)
	case r.reply != nil:
		r.takeResults()
	default:
		r.forgetAnswers()
		r.nextRound()
	}
}

// takeResults follows the round of DoLast. A goroutine builds a long reply, which would hold up the event loop.
func (r *run) takeResults() {
	size := 0
	for i := range r.away {
		size += len(r.away[i].Out)
	}
	if size <= vary.RereadBytes.Or(maxInlineBytes) {
		r.completeReply()
	} else if !r.c.node.Tasks.Go(size, r.completeReply) {
		r.finish(false)
	}
}

// completeReply follows the results of DoLast.
func (r *run) completeReply() {
	r.req.Out = r.reply(r.req.Out)
	if r.reply = nil; r.err != nil {
		r.finish(false)
		return
	}
	r.beginConfirming()
}

// askAndWait has a quorum confirm each key that is not confirmed yet, and runs steps at replicas of their keys.
func (r *run) askAndWait(steps []awayStep) error {
	invariant.Check(r.mayBlock, "reread: an event loop waits for a round")
	r.round.begin(steps)
	if r.c.node.Options.EndTurn(); !<-r.outcome {
		return errNeedsClaims
	}
	return nil
}

// planRounds follows the program. It returns how many rounds its reply needs, and drops the answers that do not count
// for the first of them.
func (r *run) planRounds() int {
	invariant.Check(r.err == nil, "reread: a void run is confirmed")
	switch {
	case r.aborted, r.needsNoRound():
		return 0
	case len(r.keys) == 1:
		return 1
	case time.Since(r.since) > staleAfter && r.hasAbsentKey():
		r.forgetAnswers()
		r.since = time.Now()
	case r.inOneBatch:
		if !r.keptLocks {
			r.forgetAnswers() // so that this node reads twice
		}
		return 1
	}
	return 2
}

// sharesBatch reports whether a replica stores the writes of a transaction to two keys in one batch. While the
// partitions double, a node with the old ring may get the halves one by one, unless they pass a journal.
func (r *run) sharesBatch(a, b ring.Token) bool {
	return a.Slot() == b.Slot() || r.level == linearizable && r.v.Ring.PartitionOf(a) == r.v.Ring.PartitionOf(b)
}

func (r *run) forgetAnswers() {
	for i := range r.keys {
		r.keys[i].agree = 0
	}
	r.confirmed = 0
}

// isUndisturbed reports whether equal versions prove that nothing has changed. A flush reaches one node after another.
func (r *run) isUndisturbed() bool {
	if r.aborted {
		return true
	}
	isLate := len(r.keys) > 1 && time.Since(r.since) > absentWithin
	if isLate && r.hasAbsentKey() {
		return false
	}
	return !r.c.node.Options.Replica.Holds().HasHeldSince(r.holds, r.dbs)
}

// hasAbsentKey reports whether a key has no record. Only that version can come back.
func (r *run) hasAbsentKey() bool {
	return slices.ContainsFunc(r.keys, func(k key) bool { return k.version == 0 })
}
