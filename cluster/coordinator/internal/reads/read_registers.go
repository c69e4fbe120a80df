package reads

import (
	"kvstore/cluster/coordinator/internal/judge"
	"kvstore/cluster/owner/term"
)

// Only registers need this file; cluster/DESIGN.md lists the others.

// concludeStrict is conclude for answers whose newest is strict. The caller holds mu.
func (o *readOp) concludeStrict(behind uint64) readState {
	o.differs = o.differs || behind != 0
	// A leader repairs by writing the record in its own term.
	goesToLeader := o.next != nil || judge.Judge(o.doubts, judge.Linearizable) == judge.NeedsLeader
	if behind == 0 || goesToLeader || !o.c.node.KeepsRule(term.Finish) {
		return o.reply()
	}
	o.blocking, o.repairs = true, true
	return o.repairAll(behind)
}

// noteDecided follows a leader's read that has succeeded.
func (o *readOp) noteDecided() {
	if isAccepted := !o.differs && !o.doubts.Has(judge.Unvouched); isAccepted && o.result.Term != 0 {
		o.c.node.NoteDecided(o.key.Token, o.result)
	}
}
