package txn

import (
	"cmp"
	"slices"
	"time"

	"kvstore/cluster/coordinator/deadline"
	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/internal/writes"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/storage/invariant"
	"kvstore/storage/vary"
)

// committer takes the outcome of a branch, on any goroutine. If the branch has effects, the only error
// is ErrTimeout.
type committer interface {
	committed(err error)
}

type commitFunc func(error)

func (f commitFunc) committed(err error) { f(err) }

// await begins something that does not wait, ends the turn, and returns the outcome.
func (c *Coordinator) await(begin func(then committer)) error {
	done := make(chan error, 1)
	begin(commitFunc(func(err error) { done <- err }))
	c.node.Options.EndTurn()
	return <-done
}

// refusal returns why the store will refuse the effects, as far as that is known in advance.
func (b *branch) refusal() error {
	switch {
	case !b.wrote():
		return nil
	case b.longestKey > maxSharedKey:
		return errLongKey
	case b.c.node.Options.Replica.IsFrozen():
		return message.ErrMoved
	}
	if b.isLogged {
		return b.refusalOfLogs()
	}
	return b.c.node.Options.Replica.WriteError(func() bool { return frees(b.keys) })
}

// frees reports whether a full disk takes the effects on some keys.
func frees(keys []*workingCopy) bool {
	return !slices.ContainsFunc(keys, func(k *workingCopy) bool { return k.wrote() && !replica.Frees(k.s.Stored(), &k.s.Object) })
}

// renew gives the claim time for a commit, after the last step. If the claim has ended, it takes the keys
// again, provided that they are free. They must be unchanged in any case.
func (b *branch) renew() error {
	lease := writes.CommitLease + time.Duration(len(b.keys))*deadline.TimePerKey
	if !b.claim.Extend(lease) {
		b.claim, b.reclaimed = b.newClaim(lease), true
		b.claim.Extend(lease)
		for _, k := range b.keys {
			if !b.claim.Add(k.key.Token) {
				return message.ErrConflict
			}
		}
	}
	return b.validate(false)
}

// commit stores the effects of a branch with a claim, and waits for their acknowledgements.
// After any error but ErrTimeout nothing is stored.
func (b *branch) commit(shortcut *writes.Job, with company) error {
	b.company = with
	if err := b.storeClaimed(); err != nil {
		b.end()
		b.c.node.Options.EndTurn()
		return err
	}
	return b.c.await(func(then committer) { b.replicate(shortcut, then) })
}

// storeClaimed locks the keys and stores the effects.
func (b *branch) storeClaimed() error {
	unbroken, err := b.lockClaimed()
	if err != nil {
		return err
	}
	// A write of this node between two claims would cover the effects, so they cannot be forced.
	return b.store(b.commitDeadline(), b.company != alone && b.wrote() && unbroken)
}

// lockClaimed pins the claim and locks the keys. It claims them again if the lease is over.
func (b *branch) lockClaimed() (unbroken bool, err error) {
	if unbroken = b.claim.Pin(b.timeout()); !unbroken {
		tokens := make([]ring.Token, len(b.keys))
		for i, k := range b.keys {
			tokens[i] = k.key.Token
		}
		slices.Sort(tokens)
		b.claim, b.reclaimed = b.newClaim(writes.CommitLease), true
		if err := b.claim.Await(slices.Compact(tokens), b.timeout()); err != nil || !b.claim.Pin(b.timeout()) {
			return false, cmp.Or(err, message.ErrConflict)
		}
	}
	if b.wrote() {
		b.c.node.Options.Replica.AwaitStore()
	}
	b.now = time.Now()
	if b.isLong() {
		b.group.LockLong(len(b.keys), b.tokenAt)
	} else {
		b.group.Lock(len(b.keys), b.tokenAt, true)
	}
	return unbroken, nil
}

func (b *branch) tokenAt(i int) ring.Token { return b.keys[i].key.Token }

// commitDeadline returns the deadline for the acknowledgements of the branch's effects.
func (b *branch) commitDeadline() deadline.Deadline {
	return b.c.node.Deadline(b.now, b.timeout(), b.levels.Limit)
}

// isLong reports whether storing the effects may take too long for an event loop. Only a branch with a claim can be long.
func (b *branch) isLong() bool {
	if b.overflows || b.claim != nil && b.written+len(b.keys)*usualOverhead > maxEntries {
		return true
	}
	if b.claim == nil || b.edits == 0 {
		return false
	}
	return b.written > vary.SmallEffects.Or(op.Large) || slices.ContainsFunc(b.keys, func(k *workingCopy) bool { return k.s.IsLong() })
}

// validate checks that nothing has happened since the steps that would have changed their outcome. With
// force it accepts whatever still lets the effects be stored, because other branches store theirs.
func (b *branch) validate(force bool) error {
	for _, p := range b.partitions {
		if err := p.validate(force); err != nil {
			return err
		}
	}
	if b.claim == nil {
		return nil
	}
	if slices.ContainsFunc(b.partitions, (*partitionWrite).meetsSeal) {
		return message.ErrConflict
	}
	for _, k := range b.keys {
		same, err := k.check()
		mergesEffect := k.isPurged() && !b.isLogged // a log takes no merged record
		baseIsGone := k.changed && k.wrote() && !mergesEffect
		if k.changed && (k.isChangedFromAfar() || k.precedesFlush()) {
			same, baseIsGone = true, false
		}
		mayMerge := force && !k.strict
		switch {
		case err != nil:
			return err
		case (!same || baseIsGone) && !mayMerge, b.c.IsInJournal(k.p.to.View, k.p.to.Partition, k.key.Token):
			return message.ErrConflict
		case k.isOfLog && !mayMerge && k.isPending():
			return message.ErrConflict
		case k.wrote() && k.dot.Node != b.c.node.Incarnation(b.v, k.p.partition):
			return message.ErrConflict
		case !same:
			b.company = forced
		}
	}
	return nil
}

// store stores all effects in one batch, and unlocks the keys. They are to be acknowledged by d.
func (b *branch) store(d deadline.Deadline, force bool) error {
	defer b.group.Unlock()
	if b.c.node.IsAbandoned(b.sending) {
		return message.ErrExpired
	}
	if err := cmp.Or(b.loadPreviewed(), b.validate(force)); err != nil {
		return err
	}
	return b.storeEffects(d)
}

// storeEffects is store without its checks. The caller holds the locks.
func (b *branch) storeEffects(d deadline.Deadline) (err error) {
	for _, p := range b.partitions {
		p.to.Deadline, p.proofs, p.isProving = d, p.proofs[:0], p.sendsEffects() && p.rep.WantsProofs()
	}
	if b.group.Expect(min(len(b.keys), b.writingSteps)); b.isLogged {
		err = b.propose()
	} else {
		err = b.storeBatch()
	}
	if err != nil {
		for _, p := range b.partitions {
			p.rep.UndoHints()
		}
		err = message.StoreError(err)
		b.c.node.NoteRefusal(err)
		return err
	}
	if b.holdCollections(); b.state != voted {
		b.enter(stored)
		for _, k := range b.keys {
			if !k.wrote() || b.isLogged {
				continue
			}
			if k.p.rep.OfferLink(k.key.Token, k.wholeLink); k.strict {
				k.p.rep.BeginUnacked(k.key)
			}
		}
	}
	if b.beginChanges(); b.isLong() { // the replicas need as long again
		b.now = time.Now()
		for _, p := range b.partitions {
			p.to.Deadline.AllowWork(b.now, b.timeout())
		}
	}
	return nil
}

// storeBatch stores the effects of a branch without a log.
func (b *branch) storeBatch() error {
	if err := stageAll(b.keys); err != nil {
		return err
	}
	b.noteExpired()
	for _, k := range b.keys { // only now, because staging may wait for the disk
		k.s.InOrder = k.wrote() && b.c.reads.EnterBarrier(&k.s, k.p.to.View, k.p.to.Partition, &b.pass)
	}
	return b.group.Store()
}

func stageAll(keys []*workingCopy) error {
	for _, k := range keys {
		if !k.wrote() {
			continue
		}
		if err := k.stage(); err != nil {
			return err
		}
	}
	return nil
}

// replicate sends the stored effects to the other replicas, and releases the keys. then gets the outcome.
// shortcut is nil, or the request whose reply travels with the effects.
func (b *branch) replicate(shortcut *writes.Job, then committer) {
	if b.expectAll(then); b.isLogged {
		b.awaitCommit()
		return
	}
	if b.reports() || b.company == forced {
		shortcut, b.replies, b.rider = nil, nil, inflight.Rider{}
	}
	writes, begun := 0, 0
	for _, p := range b.partitions {
		if p.listEntries(); len(p.enc) > 0 {
			writes++
		}
	}
	for _, p := range b.partitions {
		if len(p.enc) > 0 {
			p.replicate(shortcut, b.rider.For(begun, writes))
			begun++
		}
	}
	b.end()
	b.arrive(nil)
}

// expectAll lets then wait for one call of arrive, and for those that expect adds.
func (b *branch) expectAll(then committer) { b.then, b.waiting, b.failure = then, 1, nil }

// expect lets the commit wait for one more call of arrive.
func (b *branch) expect() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.waiting++
}

// arrive takes the outcome of a write that the commit waits for. The branch may be reused afterwards.
func (b *branch) arrive(err error) {
	b.mu.Lock()
	if b.failure == nil {
		b.failure = err
	}
	if invariant.Enabled && b.waiting == 0 {
		panic("txn: a commit gets more outcomes than it waits for")
	}
	b.waiting--
	last, err := b.waiting == 0, b.failure
	b.mu.Unlock()
	if !last {
		return
	}
	isInDoubt := err != nil && b.wrote() && !b.isDropped
	if b.company == forced || isInDoubt {
		err = op.ErrTimeout
	}
	if b.state != voted {
		b.reportChanges()
	}
	b.then.committed(err)
}
