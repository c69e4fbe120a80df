package txn

import (
	"slices"

	"kvstore/cluster/coordinator/lineage"
	"kvstore/cluster/op"
	"kvstore/cluster/owner/journal"
	"kvstore/cluster/replica/hold"
	"kvstore/cluster/ring"
)

// The node of a run may stall between the last check of its pause and its votes. Other nodes then end the pause by its
// lease. So each partition votes on such a run, and no vote rests on a lease:
//
//	the last steps  The run reads a key of each partition. That fixes the leader, its term, and the pause that it has.
//	the check       All members confirm that no write has happened so far.
//	the vote        The leader refuses unless it still has that pause. Its entry has a journal.Seal, which keeps the
//	                writes of the partition away until the run is decided, also at a later leader.
//
// Where no other node votes, the pause of this one has no lease.

// sealOp names the operation of those steps. It is one that all releases have.
const sealOp = "exists"

// branchSeals is a branch's part in the pause of its run.
type branchSeals struct {
	pause    hold.ID // that this node had at the last steps
	seals    bool    // the run rests on its pause
	isPinned bool
}

func (b *branch) pauses() *hold.Pause { return &b.c.node.Options.Replica.Holds().Pause }

// isSealStep reports whether a step may be one of prepareSeals. These do not count among the keys of a transaction.
func isSealStep(s *op.Step) bool { return s.Op.Name == sealOp && lineage.IsMarker(s.Key) }

// prepareSeals follows the program. It takes the last steps of a run that has a pause, and is to commit by journal.
func (d *detached) prepareSeals() error {
	v := d.local.v
	if d.pause == nil || len(v.Peers) == 1 || !d.isStrict {
		return nil
	}
	writes := d.shape().effect == strictEffect && !d.discarded
	if !writes || d.flushed || d.local.hasOneLog() {
		return nil
	}
	steps := make([]op.Step, v.Ring.Q)
	for p := range ring.Partition(v.Ring.Q) {
		first, _ := v.Ring.TokenRange(p)
		steps[p] = op.Step{Op: d.c.node.Options.Ops[sealOp], Key: lineage.Marker(first)}
	}
	d.local.seals, d.err = true, d.do(steps)
	d.settleGuesses()
	return d.err
}

// beginsCommit takes a request to vote, or to commit without a vote. It returns false if a pause bars that.
func (s *served) beginsCommit(r *branchRequest) bool {
	s.seals = r.trust == trustPause
	return s.effect != strictEffect || s.pauses().AdmitCommit(s.id.from)
}

// meetsSeal reports whether the entry of another run bars the strict keys of the partition.
func (p *partitionWrite) meetsSeal() bool {
	isSealed := p.c.IsInJournal(p.to.View, p.to.Partition, journal.Seal)
	return isSealed && slices.ContainsFunc(p.keys, func(k *workingCopy) bool { return k.strict })
}

// pinPause reports whether the branch may add its entries. unpinPause must follow.
func (b *branch) pinPause() bool {
	b.isPinned = b.seals && b.pauses().Pin(b.pause)
	return b.isPinned == b.seals
}

// unpinPause first waits for the writes that have not seen the seals. They meet the pause. The caller holds no lock.
func (b *branch) unpinPause() {
	if b.isPinned {
		b.c.node.Options.Replica.AwaitKeys(func(ring.Token) bool { return true })
		b.pauses().Unpin(b.pause)
		b.isPinned = false
	}
}
