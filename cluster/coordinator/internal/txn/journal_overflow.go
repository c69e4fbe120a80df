package txn

import (
	"cmp"
	"slices"
	"time"

	"kvstore/cluster/coordinator/deadline"
	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/internal/writes"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/internal/codec"
	"kvstore/cluster/op"
	"kvstore/cluster/owner"
	"kvstore/cluster/owner/journal"
	"kvstore/cluster/owner/term"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/storage/budget"
	"kvstore/storage/pieces"
	"kvstore/storage/vary"
)

// Each write of a journal repeats all its entries, so large effects stay out of it. A branch first has a majority store
// them in the partition's overflow record. Its entry then has only their stamps. The overflow record has the format of
// a journal, and one entry at most. It decides nothing, and only a recovery reads it.

const (
	// overflowCopies is how often such effects are held: by themselves, twice in the record, in the batch and in two
	// messages.
	overflowCopies = 6
	// stepCopies is about how often the steps have copied them: input, queue, message, arguments and working copies.
	stepCopies = 6
)

// entryLimit returns the bytes of effects above which a branch needs overflow records.
func entryLimit() int { return vary.Entries.Or(maxEntries) }

// isLarge reports whether the effects of an entry are in the overflow record.
func isLarge(e journal.Entry) bool {
	if !journal.HasEffects(e) {
		return false
	}
	r := codec.NewReader(e.Effects)
	_, key, _ := message.ReadEntry(&r)
	return key.DB == replica.Journals
}

// reserveOverflows waits for the memory that large effects need during their commit.
func (b *branch) reserveOverflows() error {
	if b.written <= maxEntries {
		return nil
	}
	return budget.AwaitMore(b.c.node.Tasks.Context(), stepCopies*b.written, overflowCopies*b.written)
}

// storeOverflows comes before the vote, so no error leaves an effect. It gives up the locks of the keys meanwhile. The
// pinned claim holds them.
func (b *branch) storeOverflows() error {
	if b.claim == nil {
		return message.ErrConflict
	}
	b.group.Unlock()
	parts := slices.DeleteFunc(slices.Clone(b.partitions), func(p *partitionWrite) bool { return len(p.effects) == 0 })
	if err := b.awaitOverflows(parts); err != nil {
		return err
	}
	isDurable := b.c.mustFlush(term.FlushVote, true) // another majority may store the vote, and must not outlast this one
	outcomes := make(chan error, len(parts))
	for _, p := range parts {
		p.journal.overflow.confirm(confirmation{within: b.timeout(), isDurable: isDurable, then: func(err error) { outcomes <- err }})
		p.entry.Effects = p.stamps()
	}
	b.c.node.Options.EndTurn()
	var failure error
	for range parts {
		failure = cmp.Or(failure, <-outcomes)
	}
	switch {
	case message.IsDiskRefusal(failure):
		return failure
	case failure != nil:
		return message.ErrUndecided
	}
	if err := b.checkPause(); err != nil {
		return err
	}
	b.group.LockLong(len(b.keys), b.tokenAt)
	return b.validateAgain()
}

// validateAgain repeats the checks of the vote. The caller holds the locks of the keys.
func (b *branch) validateAgain() error {
	if b.c.node.IsAbandoned(b.sending) {
		return message.ErrExpired
	}
	if err := b.validate(false); err != nil {
		return err
	}
	if slices.ContainsFunc(b.keys, func(k *workingCopy) bool { return k.changed && k.wrote() }) {
		return message.ErrConflict
	}
	return nil
}

// stamps returns what the entry has in place of its effects.
func (p *partitionWrite) stamps() []byte {
	var stamps []byte
	for _, k := range p.keys {
		if k.wrote() {
			stamps = nodestate.AppendStamp(stamps, k.key.Token, k.effect)
		}
	}
	return message.AppendEntry(nil, 0, p.journal.overflow.key, stamps)
}

// awaitOverflows waits until the branch has the overflow records of some partitions.
func (b *branch) awaitOverflows(parts []*partitionWrite) error {
	for until := time.Now().Add(b.timeout()); ; time.Sleep(inflight.Tick) {
		if isTaken, mayWait := b.takeOverflows(parts); isTaken {
			return nil
		} else if !mayWait || time.Now().After(until) {
			return message.ErrConflict
		}
		b.c.node.Options.EndTurn()
	}
}

// takeOverflows puts the effects into the books of their overflow records, if all these are free.
func (b *branch) takeOverflows(parts []*partitionWrite) (isTaken, mayWait bool) {
	b.c.journals.mu.Lock()
	defer b.c.journals.mu.Unlock()
	isTaken, mayWait = true, true
	for _, p := range parts {
		if other, isUsed := p.journal.overflowUser(); isUsed {
			isTaken, mayWait = false, mayWait && b.mayWaitFor(other, p.journal)
		}
	}
	if !isTaken {
		return false, mayWait
	}
	for _, p := range parts {
		p.journal.emptyOverflow()
		p.journal.sender = b
		p.journal.overflow.book.Add(journal.Entry{Run: b.run, Effects: p.effects}, false)
	}
	return true, false
}

// mayWaitFor reports whether the branch may wait for a run that has an overflow record. Two runs on several nodes could
// each have what the other one needs, so only the one with the lower number waits. The caller holds journals.mu.
func (b *branch) mayWaitFor(other journal.Run, j *openJournal) bool {
	hasOtherBranches := len(b.run.Partitions) > len(b.partitions)
	needsNoMore := len(other.Partitions) == 1 || j.book.IsApplied(other.ID)
	return !hasOtherBranches || needsNoMore || b.run.Number < other.Number
}

// leaveOverflows follows the vote, whose entries then keep the records.
func (b *branch) leaveOverflows() {
	b.c.journals.mu.Lock()
	defer b.c.journals.mu.Unlock()
	for _, p := range b.partitions {
		if p.journal.sender == b {
			p.journal.sender = nil
		}
	}
}

// overflowUser returns the run that has the overflow record. The caller holds journals.mu.
func (j *openJournal) overflowUser() (_ journal.Run, isUsed bool) {
	if j.sender != nil {
		return j.sender.run, true
	}
	e, found := j.book.First(isLarge)
	return e.Run, found
}

// emptyOverflow leaves the record to its next write. The caller holds journals.mu.
func (j *openJournal) emptyOverflow() {
	entries, _ := j.overflow.book.Entries()
	for _, e := range entries {
		j.overflow.book.Drop(e.ID)
	}
}

// tendOverflow empties a record that no run needs any more. An earlier leader may have left it.
func (j *openJournal) tendOverflow() {
	var isUsed, isWritten bool
	j.change(func() {
		if _, isUsed = j.overflowUser(); !isUsed {
			j.emptyOverflow()
		}
		isWritten = j.overflow.exists.Load() || !j.overflow.book.IsConfirmed()
	})
	switch {
	case isUsed:
	case isWritten:
		j.overflow.tend()
	case j.c.node.HasOverflow(j.overflow.key):
		j.overflow.writeSoon()
	}
}

// takeOverOverflow opens a journal that no write has needed since its last leader left effects in the overflow record.
func (c *Coordinator) takeOverOverflow(v *quorum.View, p ring.Partition) {
	isNext := c.node.Options.Terms.At(p).Promised() != 0 && c.leaderOf(journalRequest{partition: p}) == v.Self
	if isNext && c.node.HasOverflow(c.node.OverflowKey(v, p)) {
		c.takeOver(p, owner.Grant{}, func(error) {}) // the next look tries again
		c.node.Options.EndTurn()
	}
}

// withEffects returns an entry with its effects. The overflow record is replaced only after a majority has them. So if
// it lacks them, the entry is as good as stripped.
func (j *openJournal) withEffects(e journal.Entry) (journal.Entry, error) {
	if !isLarge(e) {
		return e, nil
	}
	var stored journal.Entry
	j.change(func() { stored, _ = j.overflow.book.Find(e.ID) })
	if e.Effects = stored.Effects; journal.HasEffects(e) {
		return e, nil
	}
	c := j.c
	probe := writes.Probe{
		View: c.node.View(), Key: j.overflow.key, Levels: journalLevels, Timeout: c.journalTimeout() + deadline.TransferTime(op.MaxStrictWrites),
		Keeps: func(*vclock.Object) bool { return true },
	}
	err := c.await(func(then committer) {
		c.writes.ProbeJournal(probe, func(reply []byte, _ *owner.Grant, err error) {
			entries, malformed := journal.Decode(reply[min(len(reply), 1):])
			if len(entries) > 0 && entries[0].ID == e.ID {
				e.Effects = pieces.Clone(entries[0].Effects)
			}
			then.committed(cmp.Or(err, malformed))
		})
	})
	return e, err
}
