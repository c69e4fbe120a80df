package reads

import (
	"kvstore/cluster/owner/term"
	"kvstore/cluster/vclock"
)

// readStrict is what a linearizable read has beside the rest.
type readStrict struct {
	linearizable bool        // only replicas that vote may answer
	collects     vclock.Term // of the leader that reads; 0 for other reads
	repairs      bool        // some answers stand for acknowledged repairs
	unvouched    bool        // a replica holds its answer, or the repair, without having accepted it
	differs      bool        // some replica has answered with an older record
	pending      bool        // only the leader can answer the client; see journal.Pending
}

// chooseStrict decides whether the read is linearizable. The caller holds mu.
func (o *readOp) chooseStrict() {
	o.readStrict = readStrict{}
	isForClient := o.next == nil
	if w, ok := o.next.(WriteReader); ok {
		o.collects, isForClient = w.ReadsFor()
	}
	o.linearizable = o.collects != 0 || isForClient && o.c.node.IsLinearizable(o.v, o.partition, o.levels.Mode, o.levels.R)
}

// notePending takes what a replica says of its journal. The caller holds mu.
func (o *readOp) notePending(is bool) {
	if is && o.next == nil && o.levels.R.IsMajority(o.v.Placements[o.partition].N) {
		o.pending = true
	}
}

// concludeStrict is conclude for answers whose newest is strict. The caller holds mu.
func (o *readOp) concludeStrict(behind uint64) readState {
	o.differs = o.differs || behind != 0
	// A leader repairs by writing the record in its own term.
	goesToLeader := o.next != nil || o.unvouched || o.pending
	if behind == 0 || goesToLeader || !o.c.node.KeepsRule(term.Finish) {
		return o.reply()
	}
	o.blocking, o.repairs = true, true
	return o.repairAll(behind)
}

// needsLeader reports whether a client's read must not answer with a strict object: the replicas have
// not shown that it is decided, or it may have expired.
func (o *readOp) needsLeader(object *vclock.Object, now int64) bool {
	if (!o.unvouched || o.v.Placements[o.partition].N == 1) && !o.c.node.MayHaveExpired(object, now) {
		return false
	}
	levels, _ := o.c.node.LevelsAndTimeout(o.req.Effective, false)
	return o.c.node.IsLinearizable(o.v, o.v.Ring.PartitionOf(o.key.Token), levels.Mode, levels.R)
}

// noteDecided follows a leader's read that has succeeded.
func (o *readOp) noteDecided() {
	if isAccepted := !o.differs && !o.unvouched; isAccepted && o.result.Term != 0 {
		o.c.node.NoteDecided(o.key.Token, o.result)
	}
}
