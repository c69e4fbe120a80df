package txn

import (
	"slices"
	"time"

	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/owner/journal"
	"kvstore/cluster/owner/term"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
	"kvstore/storage/invariant"
)

// An entry names partitions, and holds keys of both halves of its own. So no entry outlasts a doubling: by the
// ring that prepares it no branch votes, and a majority of each partition stores an empty journal. See package
// doubling.

// doublingLull is the id of the lull that lasts while the ring prepares a doubling.
const doublingLull = 0

// mayVote reports whether the present ring lets the branch add its entries. The caller holds journals.mu.
func (b *branch) mayVote() bool {
	r := b.c.node.View().Ring
	return !r.Preparing && !b.predatesDoubling(r)
}

// predatesDoubling reports whether the branch, or the list of its run, has the partitions of a smaller ring than r.
func (b *branch) predatesDoubling(r *ring.Ring) bool {
	isUnlisted := func(p *partitionWrite) bool { return !slices.Contains(b.run.Partitions, p.to.Partition) }
	if invariant.Enabled && r.Doublings == 0 && slices.ContainsFunc(b.partitions, isUnlisted) {
		panic("txn: a branch votes in a partition that its run does not list")
	}
	return r.Q != b.v.Ring.Q || r.Doublings > 0 && slices.ContainsFunc(b.partitions, isUnlisted)
}

// Journaled returns the partitions whose copies here have a journal, or may have lost one. It may wait for the disk.
func (c *Coordinator) Journaled() (ps []ring.Partition) {
	v := c.node.View()
	for p := range ring.Partition(v.Ring.Q) {
		if v.Local[p] < 0 {
			continue
		}
		if c.logs.IsOn(v) { // a vote may be in the log alone
			if !c.logs.HasOneLog(v) {
				ps = append(ps, p)
			}
			continue
		}
		record, err := c.node.Options.Replica.Load(c.node.JournalKey(v, p))
		if mayLack := err != nil || !c.node.Votes(p); mayLack || len(record) > 0 {
			ps = append(ps, p)
		}
	}
	return ps
}

// EmptyJournal returns nil once a leader that goes by a preparing ring has had a majority store an empty journal.
func (c *Coordinator) EmptyJournal(prepared *ring.Ring, p ring.Partition, deadline time.Time) error {
	_, err := c.askLeader(journalRequest{method: journal.Empty, partition: p, id: journal.ID{Number: uint64(quorum.EpochOf(prepared))}}, deadline)
	return err
}

// confirmEmpty serves journal.Empty.
func (j *openJournal) confirmEmpty(prepared ring.Epoch) error {
	isEmpty := false
	j.change(func() {
		entries, _ := j.book.Entries()
		isEmpty = len(entries) == 0 && j.c.node.View().Epoch == prepared
	})
	if !isEmpty {
		return message.ErrUndecided
	}
	isDurable := j.c.mustFlush(term.FlushCarry, true)
	return j.c.await(func(then committer) { j.confirm(confirmation{isDurable: isDurable, then: then.committed}) })
}
