package txn

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"kvstore/cluster/coordinator/internal/writes"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/op"
	"kvstore/cluster/owner/journal"
	"kvstore/cluster/owner/term"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/storage/recycle"
)

const (
	// maxEntries bounds the effects in the entries of one branch, because each write of a journal repeats all its
	// entries. Larger effects go into overflow records.
	maxEntries = 4 << 20
	// maxJournal bounds the entries of one partition.
	maxJournal = 8 * maxEntries
)

// branchVotes is a branch's part in the journals of its partitions.
type branchVotes struct {
	run          journal.Run
	riding       []*writes.Job // see ride
	writingSteps int           // steps that have had an effect
	workSince    time.Time     // see beginWork
	reportsTo    ring.NodeID   // see expectReports
	overflows    bool          // its effects exceed maxEntries
	barred       bool          // guarded by journals.mu: a partition has answered that it lacks the entry
}

func (b *branch) isAllStrict() bool {
	return !slices.ContainsFunc(b.keys, func(k *workingCopy) bool { return !k.strict })
}

// runAlone returns the run of which this is the only branch.
func (b *branch) runAlone(id journal.ID) journal.Run {
	run := journal.Run{ID: id, Partitions: make([]ring.Partition, len(b.partitions))}
	for i, p := range b.partitions {
		run.Partitions[i] = p.to.Partition
	}
	return run
}

// voteClaimed is vote for a branch with a claim. It may wait. No error leaves an entry.
func (b *branch) voteClaimed(run journal.Run) error {
	if !b.isAllStrict() {
		return message.ErrConflict
	}
	if err := b.reserveOverflows(); err != nil {
		return err
	}
	lease := writes.CommitLease + 2*b.workTime()
	if !b.claim.Extend(lease) {
		if err := b.renew(); err != nil {
			return err
		}
	}
	if err := b.prepareVote(); errors.Is(err, op.ErrNoQuorum) {
		return message.ErrUndecided // which, unlike message.ErrPeerLost, no lost connection gives
	} else if err != nil {
		return err
	}
	if _, err := b.lockClaimed(); err != nil {
		return err
	}
	defer b.claim.Extend(lease)
	defer b.unpinPause()
	return b.vote(run)
}

// prepareVote creates the journals that do not exist yet, all at once, and decides the bases.
func (b *branch) prepareVote() error {
	var outcomes []chan error
	for _, p := range b.partitions {
		if j := p.c.journalOf(p.to.View, p.to.Partition, p.tenure); j != nil && !j.exists.Load() {
			outcome := make(chan error, 1)
			outcomes = append(outcomes, outcome)
			j.confirm(confirmation{then: func(err error) { outcome <- err }})
		}
	}
	if len(outcomes) > 0 {
		b.c.node.Options.EndTurn()
	}
	for _, outcome := range outcomes {
		if err := <-outcome; message.IsDiskRefusal(err) {
			return err
		} else if err != nil {
			return message.ErrUndecided
		}
	}
	return b.decideBases()
}

// vote adds the entries of the branch, if its keys are unchanged. The caller holds their locks; vote unlocks them.
func (b *branch) vote(run journal.Run) error {
	defer b.group.Unlock()
	if b.c.node.IsAbandoned(b.sending) {
		return message.ErrExpired
	}
	for _, p := range b.partitions {
		p.journal = p.c.journalOf(p.to.View, p.to.Partition, p.tenure)
		if p.pinAlways(); p.journal == nil || !p.journal.exists.Load() {
			return message.ErrConflict
		}
	}
	if err := cmp.Or(b.refusal(), b.validate(false)); err != nil {
		return err
	}
	b.run = run
	size := 0
	for _, p := range b.partitions {
		if err := p.makeEntry(); err != nil {
			return err
		}
		size += len(p.entry.Effects)
	}
	b.loaded += size                 // so that timeout counts what is sent
	if size > 2*op.MaxStrictWrites { // keys and whole small collections count too
		return op.ErrStrictTooLarge
	}
	if b.overflows = size > entryLimit(); b.overflows {
		defer b.leaveOverflows()
		if err := b.storeOverflows(); err != nil {
			return err
		}
	}
	if !b.pinPause() {
		return message.ErrConflict
	}
	return b.addEntries()
}

// makeEntry encodes the effects. The caller holds the locks of the keys.
func (p *partitionWrite) makeEntry() (err error) {
	b, size := p.b, 0
	p.entry = journal.Entry{Run: b.run, Keys: make([]ring.Token, len(p.keys))}
	for i, k := range p.keys {
		if p.entry.Keys[i] = k.key.Token; k.isDoubtful() {
			return message.ErrConflict
		}
		if !k.wrote() {
			continue
		}
		if k.changed || b.c.node.Options.Replica.Forgotten(k.key, &k.s.Object) {
			return message.ErrConflict
		}
		k.stamp = b.group.Stamp(&k.s, k.key)
		if k.record, err = k.encode(); err != nil {
			return k.failure(err)
		}
		p.entry.Made, size = vclock.Earlier(p.entry.Made, k.dot.Time), size+message.EntryOverhead+len(k.key.Name)+len(k.effect)
	}
	if b.seals {
		p.entry.Keys = append(p.entry.Keys, journal.Seal)
	}
	p.effects = make([]byte, 0, size)
	for _, k := range p.keys {
		if k.wrote() {
			p.effects = message.AppendEntry(p.effects, k.entryFlags(), k.key, k.effect)
		}
	}
	p.effects, err = p.appendSignatures(p.effects)
	p.entry.Effects = p.effects
	return err
}

// isSlow reports whether other nodes may take the commit of the branch for a failed one.
func (b *branch) isSlow() bool { return b.workTime() > lookEvery/8 }

func (b *branch) addEntries() error {
	until := time.Now().Add(b.timeout() + b.workTime())
	b.c.journals.mu.Lock()
	defer b.c.journals.mu.Unlock()
	if !b.mayVote() {
		return message.ErrConflict
	}
	for _, p := range b.partitions {
		if j := p.journal; j.closed || b.barred || j.book.Size()+p.entry.Size() > maxJournal {
			return message.ErrConflict
		}
	}
	for _, p := range b.partitions {
		p.journal.book.Add(p.entry, false)
		p.journal.links, p.links = recycle.Append(p.journal.links, p.links), p.links[:0]
		if p.journal.count(); b.isSlow() {
			p.journal.busy[b.run.ID] = until
		}
	}
	b.enter(voted)
	b.c.node.Metrics.JournalVotes.Add(1)
	return nil
}

// confirmVote has a majority store the entries of the branch. The only error is ErrTimeout.
func (b *branch) confirmVote(then committer) {
	b.expectAll(then)
	for i, p := range b.partitions {
		c := confirmation{then: p.voteConfirmed, within: b.timeout(), rider: b.rider.For(i, len(b.partitions)), isShared: b.isShared}
		if len(b.run.Partitions) == 1 && p.mayAnswerAfterVote() {
			c.riding = b.riding
		}
		if b.expect(); !b.c.node.KeepsRule(term.ConfirmYes) {
			c = confirmation{then: func(error) {}}
			b.arrive(nil)
		}
		p.journal.confirm(c)
	}
	b.arrive(nil)
}

func (p *partitionWrite) voteConfirmed(err error) {
	if err != nil {
		err = op.ErrTimeout
	}
	p.b.arrive(err)
}

// apply stores and replicates the effects of a committed run, and ends the branch. It does not wait. After
// ErrTimeout, the only error, the entries have to be finished.
func (b *branch) apply(then committer) {
	err := errDetach
	if !b.isLong() {
		err = b.storeDecided(false)
	}
	if err != errDetach || !b.c.node.Tasks.Go(0, func() { b.replicateDecided(b.storeDecided(true), then) }) {
		b.replicateDecided(err, then)
	}
}

// replicateDecided follows storeDecided, and takes its error.
func (b *branch) replicateDecided(err error, then committer) {
	if err != nil {
		b.end()
		then.committed(op.ErrTimeout)
		return
	}
	b.enter(applied)
	b.spreadEffects(then)
}

// storeDecided stores the working copies. They are of no use once a record, the ring or a term has changed. Unless it
// may wait for a lock or the disk, it returns errDetach instead, and has done nothing.
func (b *branch) storeDecided(mayWait bool) error {
	b.now = time.Now()
	if mayWait {
		b.group.LockLong(len(b.keys), b.tokenAt)
	} else if !b.group.Lock(len(b.keys), b.tokenAt, false) {
		return errDetach
	}
	defer b.group.Unlock()
	v := b.c.node.View()
	if slices.ContainsFunc(b.partitions, func(p *partitionWrite) bool { return v.Changed(p.to.Partition, p.to.View) || !p.journal.leads() }) {
		return message.ErrConflict
	}
	if err := b.admitDecided(); err != nil {
		return err
	}
	for _, k := range b.keys {
		if !k.wrote() || k.isUntouched() {
			continue
		}
		wasWhole := len(k.s.Stored()) > 0
		switch ready, err := b.group.LoadFor(&b.stored, k.key, mayWait, wasWhole); {
		case !ready:
			return errDetach
		case err != nil:
			return err
		case b.group.Stamp(&b.stored, k.key) == k.stamp:
		case b.stored.Object.Empty() && !b.isLogged:
			k.changed = true // a flush has followed the vote, or a dead base was removed in the background
		default:
			return message.ErrConflict
		}
	}
	if mayWait { // the wait must not use up the time of the replicas
		b.now = time.Now()
	}
	if b.storeEffects(b.commitDeadline()) != nil {
		return op.ErrTimeout
	}
	return nil
}

// leaveEntries is called when a branch ends. It frees the keys if their effects are stored and sent.
func (b *branch) leaveEntries() {
	if b.state != applied && b.state != voted {
		return
	}
	isApplied := b.state == applied
	if isApplied {
		b.enter(released)
	}
	for _, p := range b.partitions {
		p.journal.change(func() {
			if delete(p.journal.busy, b.run.ID); isApplied {
				p.journal.book.Release(b.run.ID)
			}
		})
	}
}

// commitAlone commits the only branch of a run after its vote. It does not wait. The error is ErrTimeout, or
// message.ErrUndecided if the run is aborted.
func (b *branch) commitAlone(then committer) {
	b.beginWork(b.run)
	b.confirmVote(commitFunc(func(err error) {
		if err != nil {
			b.c.endWork(b.run.ID)
			b.end()
			b.recoverAlone(false, then)
			return
		}
		b.apply(commitFunc(func(err error) {
			if b.c.endWork(b.run.ID); err != nil {
				b.recoverAlone(true, then)
				return
			}
			then.committed(nil)
		}))
	}))
}

// recoverAlone finishes the run of an ended branch from its entries.
func (b *branch) recoverAlone(isCommitted bool, then committer) {
	c := b.c
	if !c.node.Tasks.Go(0, func() {
		err := c.recoverRun(b.run, isCommitted, b.levels.W)
		if err == nil && b.state == voted {
			b.beginChanges()
			b.releaseChanges(allWaves)
		}
		then.committed(err)
	}) {
		then.committed(op.ErrTimeout)
	}
}
