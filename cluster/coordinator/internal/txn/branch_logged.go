package txn

import (
	"cmp"
	"slices"
	"time"

	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/owner"
)

// With replicated logs, a strict transaction reads the newest state at the leaders of its partitions, and stores its effects
// by proposing entries; see package logged. One that only reads, or uses one partition, commits directly. It keeps its locks or
// its claim only until it has its index. Any other one votes first (journal_logged.go).

// isLogged reports whether the keys of the transaction have replicated logs.
func (t *txn) isLogged() bool { return t.c.logs.CoversLevels(t.job.To.View, t.job.To.Levels) }

// isInOneLog reports whether one log has all keys that the transaction may use.
func (t *txn) isInOneLog() bool { return t.isLogged() && t.c.logs.HasOneLog(t.job.To.View) }

// hasOneLog reports whether one log has all keys that the branch may use.
func (b *branch) hasOneLog() bool { return b.isLogged && !b.isMixed && b.v.Ring.Q == 1 }

// sendsEffects reports whether the branch itself brings its effects to other replicas.
func (p *partitionWrite) sendsEffects() bool { return !p.to.IsAlone() && !p.b.isLogged }

// beginInLog is a part of begin. The loads of a group see the overlays of all logs, whichever is its proposer.
func (p *partitionWrite) beginInLog() error {
	b := p.b
	if !b.isLogged {
		p.inLog.Begin(nil, 0)
		return nil
	}
	if p.inLog.Begin(b.c.logs.Of(b.v, p.partition), b.v.Ring.Q); !p.inLog.IsLogged() {
		return message.ErrMoved
	}
	b.group.SetProposer(&p.inLog)
	return nil
}

// admitToLog returns what a logged step needs, after package owner has answered. A log that serves has all committed
// effects. So only a run that has to confirm each key as it reads it needs a probe, or a key that may have a sloppy record.
func (p *partitionWrite) admitToLog(need owner.Need, i owner.Intent) owner.Need {
	switch {
	case need == owner.GetLead, need == owner.GetTerm:
		return need
	case !p.inLog.Admit(p.to.Grant.Tenure):
		return owner.GetTerm // a probe waits for the log
	case !i.Wary && (i.Record != 0 || !p.b.isMixed):
		return owner.Nothing
	}
	return need
}

// refusalOfLogs is the end of refusal.
func (b *branch) refusalOfLogs() error {
	for _, p := range b.partitions {
		if err := p.inLog.Log().Refusal(func() bool { return frees(p.keys) }); err != nil {
			return err
		}
	}
	return nil
}

// propose makes an entry for each partition that has effects. Only after a vote can these be several, so that an error leaves some.
func (b *branch) propose() error {
	b.noteExpired()
	isLong := b.group.HasLent()
	for _, p := range b.partitions {
		if isLong && !b.group.HasLent() && slices.ContainsFunc(p.keys, (*workingCopy).wrote) {
			b.group.Lend(len(b.keys), b.tokenAt)
		}
		b.group.SetProposer(&p.inLog)
		err := stageAll(p.keys)
		if err == nil {
			err = b.group.Store()
		}
		if err == nil && b.runs != batchOfWrites { // a script may only have published
			err = p.inLog.ProposeSignatures()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// awaitCommit is replicate for a logged branch. Beside one with an entry, other partitions were only probed.
func (b *branch) awaitCommit() {
	b.openGate()
	hasEntry := slices.ContainsFunc(b.partitions, func(p *partitionWrite) bool { return p.inLog.HasEntry() })
	for _, p := range b.partitions {
		if hasEntry && !p.inLog.HasEntry() {
			continue
		}
		p.sent = true
		p.to.AllowTransfer(b.written)
		b.expect()
		b.c.logs.Await(&p.inLog, &p.to, 0, p)
	}
	b.end()
	b.arrive(nil)
}

// awaitSeen ends a logged branch whose program was aborted. then gets nil once all that it has read is committed.
func (b *branch) awaitSeen(then committer) {
	for _, p := range b.partitions {
		p.inLog.Abort()
		p.to.Deadline = b.c.node.Deadline(time.Now(), b.timeout(), b.levels.Limit)
	}
	b.isDropped = true
	b.replicate(nil, then)
}

// awaitSeen is branch.awaitSeen for all branches.
func (d *detached) awaitSeen() error {
	if !d.isLogged() {
		return nil
	}
	asked := d.voters()
	for _, r := range asked {
		r.send(branchAbort, nil)
	}
	return cmp.Or(d.c.await(d.local.awaitSeen), awaitAll(asked))
}

// Committed implements logged.Waiter. A run is repeated if its term has ended without it.
func (p *partitionWrite) Committed(err error) {
	b := p.b
	if p.c.node.Owner.Release(&p.to.Grant); err == message.ErrMoved {
		b.mu.Lock()
		err, b.isDropped = message.ErrConflict, true
		b.mu.Unlock()
	}
	b.arrive(err)
}
