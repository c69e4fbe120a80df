package writes

import (
	"kvstore/cluster/coordinator/internal/logged"
	"kvstore/cluster/coordinator/lineage"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/vclock"
)

// Where logs have only the strict keys, a strict write at a majority is logged from its beginning; see nodestate.Node.MixesKeys. Any
// other one turns to the log when it meets a strict record or an entry, here or at the replicas that it reads.
//
// No log knows the writes of a key that is not strict yet. So its first logged write reads a quorum, as a sloppy one may.

// errLoadsAgain says that a write has turned to the log, whose overlay its last load has not seen.
var errLoadsAgain = op.Internal("the write has to load the newest state")

// isMixed reports whether the key of a job may or may not be logged.
func (j *Job) isMixed() bool {
	return j.c.node.MixesKeys(j.To.View) && j.To.Key.DB != replica.Journals
}

// meetsLog reports whether a mixed write that is not logged has to become so.
func (w *writeOp) meetsLog(held *vclock.Object) bool {
	isFound := held.Term != 0 || w.seen != nil && w.seen.Term != 0 || w.hasMetLog
	if isFound || w.To.Strict {
		return true
	}
	if !w.onlyReads && w.isAskedStrict() {
		return true
	}
	isAnyCopy := w.onlyReads && !w.To.IsMajority()
	return !w.wrote && !isAnyCopy && (w.c.node.MayBecomeStrict(w.To.View, w.To.Key.Token) || w.awaitsEntry())
}

// turnToLog is Apply for such a write.
func (w *writeOp) turnToLog(s *replica.Scratch) error {
	log := w.c.logs.LogOf(w.To.View, w.To.Key.DB, w.To.Key.Token)
	switch {
	case w.wrote: // a leader may have read the first run, so the outcome is unknown
		if w.outcome = runBeaten; log != nil {
			log.CallForLeader() // this store may lack entries, and the next write would end likewise
		}
		return nil
	case w.nested && !w.mayTurn, w.Cmd.Op == lineage.Inquire:
		return message.ErrStrict
	case log == nil:
		return op.ErrNoQuorum
	}
	if err := w.rep.BecomeStrict(!w.onlyReads); err != nil {
		return err
	}
	w.entry.Begin(log, w.To.View.Ring.Q)
	w.writeReads, w.single = writeReads{}, true
	w.leaveReplyToLog()
	if err := w.joinQueue(); err != nil {
		return err
	}
	return w.holdFor(errLoadsAgain, s)
}

// leaveReplyToLog follows the choice of the nodes for a logged job. No object takes its reply along.
func (j *Job) leaveReplyToLog() {
	if j.To.OriginPos >= 0 {
		j.To.OriginPos, j.ridesInLog = -1, true
	}
}

// readsSloppyRecord reports whether a logged write builds on a record that no log has decided.
func (w *writeOp) readsSloppyRecord(held *vclock.Object) bool { return held.Term == 0 && w.isMixed() }

// withSeen returns the record on which a logged write runs: the newest one, merged with the sloppy ones of the quorum that it has read.
func (w *writeOp) withSeen(s *replica.Scratch) *vclock.Object {
	if w.seen == nil || s.Object.Term|w.seen.Term != 0 || w.reconciled {
		return &s.Object
	}
	if w.c.node.Options.Replica.Forget(w.To.Key, w.seen); s.Object.Covers(w.seen) {
		return &s.Object
	}
	vclock.Merge(&s.Merged, &s.Object, w.seen)
	return &s.Merged
}

// exceedsLog reports whether a mixed job is logged, and asks for more than a commit.
func (j *Job) exceedsLog() bool {
	v, l := j.To.View, j.To.Levels
	return l.Mode == op.Strict && j.isMixed() && logged.IsAboveMajority(v, l.W)
}

// awaitLevel answers such a job once the replicas of its level have caught up.
func (j *Job) awaitLevel() {
	j.Keep()
	if j.hasLevel = true; j.holds {
		j.holds = false
		defer j.c.release(j.To.Key.Token)
	}
	j.c.node.Owner.Release(&j.To.Grant)
	r := &op.Request{Op: j.Cmd.Op, DB: j.To.Key.DB, Key: j.To.Key.Name, Args: j.Cmd.Args, Effective: j.To.Levels, Done: (*leveledJob)(j)}
	j.c.logs.CatchUpLevel(r, j.To.Levels.W)
}

// leveledJob implements op.Completer for awaitLevel.
type leveledJob Job

func (j *leveledJob) Complete(r *op.Request) { (*Job)(j).answer(r.Err) }
