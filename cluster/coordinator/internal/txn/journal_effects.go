package txn

import (
	"encoding/binary"
	"sync/atomic"

	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/flush"
	"kvstore/cluster/op"
	"kvstore/cluster/owner/journal"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/storage/pieces"
	"kvstore/storage/recycle"
	"kvstore/storage/vary"
)

// The votes commit a run, so its client need not wait for the effects. They follow in a message of their own, and share
// the next flush. Until a majority has them, the entry stays, and reads obey journal.Pending.

// appliedBranch is what is left of a branch until its effects are acknowledged.
type appliedBranch struct {
	c         *Coordinator
	run       journal.Run
	reportsTo ring.NodeID
	journals  []*openJournal
	missing   atomic.Int32 // calls of arrive
}

// isBrief reports whether replicas will store the effects of the branch about as soon as they get them.
func (b *branch) isBrief() bool {
	return b.written <= vary.BriefEffects.Or(op.Large) && !b.isLong() && !b.meetsSlowDisk()
}

// mayAnswerAfterVote reports whether the vote is all that the client of the partition has asked for.
func (p *partitionWrite) mayAnswerAfterVote() bool {
	return p.to.Levels.W == op.Quorum && p.b.isBrief()
}

// awaitsEffects reports whether the commit of the branch waits until the effects are acknowledged. A full journal slows
// the runs down to the pace of the replicas. A node that has asked for no report forgets the run after the commit.
func (p *partitionWrite) awaitsEffects() bool {
	isForgottenSoon := p.b.reportsTo == 0 && len(p.b.partitions) < len(p.b.run.Partitions)
	return !p.mayAnswerAfterVote() || p.journal.size() > wire.MaxInOrder || isForgottenSoon
}

// spreadEffects sends the stored effects to the other replicas, and releases the keys. then gets the outcome.
func (b *branch) spreadEffects(then committer) {
	a := &appliedBranch{c: b.c, run: b.run, reportsTo: b.reportsTo}
	for _, p := range b.partitions {
		a.journals = append(a.journals, p.journal)
	}
	a.missing.Store(1)
	b.expectAll(then)
	for _, p := range b.partitions {
		p.spread(a)
	}
	b.end()
	a.arrive()
	b.arrive(nil)
}

// spread sends the effects of one partition.
func (p *partitionWrite) spread(a *appliedBranch) {
	b, isDurable := p.b, p.journal.mustFlushEffects(p.entry)
	isComplete := p.to.IsAlone() && !isDurable && !b.isLogged
	if !journal.HasEffects(p.entry) || isComplete {
		return
	}
	w, _ := p.journal.newWrite(p.to.View, p.to.Levels.W) // if the replicas are too few, some may still take it
	if b.isLogged {
		w.inLog, w.logged = p.inLog.Proposed(), len(p.effects)
	} else {
		w.setEffects(p.effects, p.proofs)
	}
	w.to.Deadline, w.isDurable, w.isShared = p.to.Deadline, isDurable, b.isShared
	isAwaited := p.awaitsEffects()
	if a.missing.Add(1); isAwaited {
		b.expect()
	} else {
		w.urgency = flush.Lazy
	}
	w.ended = func(err error) {
		if recycle.Release(w.enc); err == nil {
			a.arrive()
		}
		if isAwaited {
			b.arrive(err)
		} else if err != nil {
			a.c.FinishLater(a.run)
		}
	}
	w.begin()
}

// setEffects makes the message one with decided effects.
func (w *journalWrite) setEffects(effects, proofs []byte) {
	fence := binary.AppendUvarint(make([]byte, 8, 16), uint64(w.j.tenure.Term))
	w.enc = recycle.Grow(nil, len(w.j.key.Name)+2*message.EntryOverhead+len(effects)+len(proofs))
	w.enc = pieces.Append(message.AppendEntry(w.enc, wire.DigestOnly, w.j.key, fence), effects)
	w.proofs = append(w.enc[len(w.enc):], proofs...)
}

// arrive strips the entries after its last call. The run is forgotten once all its branches have done so.
func (a *appliedBranch) arrive() {
	if a.missing.Add(-1) > 0 {
		return
	}
	for _, j := range a.journals {
		j.strip(a.run.ID)
	}
	if a.reportsTo != 0 {
		a.c.report(a.run.ID, a.reportsTo)
	} else if len(a.journals) == len(a.run.Partitions) {
		a.c.forgetRun(a.run)
	}
}
