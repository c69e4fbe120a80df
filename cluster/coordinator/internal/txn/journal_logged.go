package txn

import (
	"cmp"
	"context"
	"slices"
	"time"

	"kvstore/cluster/coordinator/deadline"
	"kvstore/cluster/coordinator/internal/logged"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/internal/codec"
	"kvstore/cluster/op"
	"kvstore/cluster/owner"
	"kvstore/cluster/owner/journal"
	"kvstore/cluster/replica"
	"kvstore/cluster/replog"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// With replicated logs, a journal is a logged key, and only a run on several partitions needs it. Each of its writes is an entry of
// the log, and so are the effects. No reply rides on them.
//
// The signatures of a run must enter the log with its effects, whichever leader proposes those. So the effects in a journal end with
// them, as an item with the flag wire.DigestOnly.

// buildsOnNothing is the flag of an effect in a journal that has replica.Effect.BuildsOnNothing.
const buildsOnNothing = wire.Covering

// entryFlags returns those of the key's effect in a journal.
func (k *workingCopy) entryFlags() wire.Flags {
	if k.p.b.isLogged && k.s.BuildsOnNothing() {
		return buildsOnNothing
	}
	return 0
}

// appendSignatures ends the effects of a vote. The error says that the node of a client has given its write up.
func (p *partitionWrite) appendSignatures(effects []byte) ([]byte, error) {
	if signatures := p.inLog.Signatures(); len(signatures) > 0 {
		return message.AppendEntry(effects, wire.DigestOnly, replica.Key{}, signatures), p.inLog.CheckBars()
	}
	return effects, nil
}

// Log implements replica.Proposer.
func (w *journalWrite) Log() *replica.Log { return w.inLog.Log() }

// Prepare implements replica.Preparer.
func (w *journalWrite) Prepare(payload []byte) { w.inLog.Prepare(payload) }

// Propose implements replica.Proposer.
func (w *journalWrite) Propose(payload []byte) (index uint64, err error) {
	if index, err = w.inLog.Propose(payload); err == message.ErrMoved {
		err = errLogRefuses
	}
	return index, err
}

// errLogRefuses says that the term of a journal is over, or that a horizon has passed the effects of a vote.
var errLogRefuses = op.Internal("the replicated log refuses the journal")

// noteRefusal returns the error of a write that has stored nothing. If the log has refused it, each later one would have the same
// entries. So the tenure ends, and the next one begins with the journal that the log has.
func (w *journalWrite) noteRefusal(err error) error {
	if err != errLogRefuses {
		return err
	}
	w.c.node.Options.Terms.At(w.j.partition).Resign(w.j.tenure)
	return message.ErrMoved
}

// admitToLog comes before the record is written, with the entries that no majority has confirmed yet.
func (w *journalWrite) admitToLog(votes []journal.Entry) error {
	if w.j.log == nil {
		return nil
	}
	if err := w.inLog.AdmitDecided(w.j.tenure, w.isDurable); err != nil {
		return err
	}
	for _, e := range votes {
		if journal.HasEffects(e) {
			w.inLog.Vote(e.Keys, e.Made)
		}
	}
	return nil
}

// awaitCommit is begin for a write that has its index.
func (w *journalWrite) awaitCommit() {
	w.to.AllowTransfer(w.logged)
	w.c.logs.Await(&w.inLog, &w.to, 0, logged.WaiterFunc(w.ended))
}

// admitDecided comes before a logged branch proposes the effects of its vote. The caller holds the locks of the keys.
func (b *branch) admitDecided() error {
	if !b.isLogged {
		return nil
	}
	b.c.journals.mu.Lock()
	isTaken := slices.ContainsFunc(b.partitions, func(p *partitionWrite) bool {
		return p.journal.closed || !p.journal.book.IsLeftToBranch(b.run.ID)
	})
	if b.c.journals.mu.Unlock(); isTaken {
		return message.ErrConflict
	}
	for _, p := range b.partitions {
		if err := p.inLog.AdmitDecided(p.journal.tenure, p.journal.mustFlushEffects(p.entry)); err != nil {
			return err
		}
	}
	return nil
}

// applyInLog makes an entry of the effects that the journal has of a committed run, and waits until the store has it. Without effects it
// only confirms the term.
//
// That entry passes no overlay. If the branch has proposed the effects before, it changes nothing. Otherwise the journal holds the keys.
func (j *openJournal) applyInLog(id journal.ID, e journal.Entry) error {
	c := j.c
	w, err := j.newWrite(c.node.View(), op.Quorum)
	if err == nil {
		err = w.inLog.AdmitDecided(j.tenure, j.mustFlushEffects(e))
	}
	if err == nil && journal.HasEffects(e) {
		j.change(func() { j.book.Take(id) })
		c.node.Options.Replica.AwaitKeys(inList(e.Keys)) // the branch may be proposing
		err = w.inLog.ProposeUnseen(splitEffects(e.Effects))
	}
	if err != nil {
		return err
	}
	w.to.Deadline.AllowWork(time.Now(), c.journalTimeout()+deadline.SizeTime(len(e.Effects), len(e.Keys)))
	err = c.await(func(then committer) {
		w.ended = then.committed
		w.awaitCommit()
	})
	if err != nil {
		return err
	}
	return w.inLog.AwaitApplied(c.node.Tasks.Context())
}

func inList(tokens []ring.Token) func(ring.Token) bool {
	sorted := slices.Sorted(slices.Values(tokens))
	return func(t ring.Token) bool {
		_, isFound := slices.BinarySearch(sorted, t)
		return isFound
	}
}

// splitEffects decodes journal.Entry.Effects.
func splitEffects(encoded []byte) (effects []replica.Effect, signatures []byte) {
	for in := codec.NewReader(encoded); in.More(); {
		if flags, key, item := message.ReadEntry(&in); flags&wire.DigestOnly != 0 {
			signatures = item
		} else {
			effects = append(effects, replica.Effect{Key: key, Record: item, BuildsOnNothing: flags&buildsOnNothing != 0})
		}
	}
	return effects, signatures
}

// LeadIfPrimary gives the log of a partition without elections a leader, if this node is its soft primary. It does not block.
func (c *Coordinator) LeadIfPrimary(p ring.Partition) {
	v := c.node.View()
	log, s := c.node.Options.Logs.Of(p), c.journalStates.At(v, p)
	lacksLeader := log != nil && !log.Status().IsServing
	if !lacksLeader || !c.node.IsPrimary(v, p) || !s.isTakingLead.CompareAndSwap(false, true) {
		return
	}
	end := func(error) { s.isTakingLead.Store(false) }
	if !c.node.Tasks.Go(0, func() { c.takeOver(p, owner.Grant{}, end) }) {
		end(nil)
	}
}

// applyVotes waits until the local journals have all votes that are committed.
func (c *Coordinator) applyVotes() error {
	v := c.node.View()
	if !c.logs.IsOn(v) || c.logs.HasOneLog(v) {
		return nil
	}
	logs := c.node.Options.Logs.Replicas()
	if c.node.MixesKeys(v) { // the caller asks a majority, and most partitions have no leader
		logs = slices.DeleteFunc(logs, func(l *replog.Log) bool { return !l.HasUnapplied() })
	}
	ctx, cancel := context.WithTimeout(c.node.Tasks.Context(), maxLull)
	defer cancel()
	return cmp.Or(replog.CatchUpAll(ctx, logs)...)
}
