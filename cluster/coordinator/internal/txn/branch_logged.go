package txn

import (
	"time"

	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/owner"
)

// In a cluster with a replicated log, a strict transaction has one branch with keys, at the leader. That branch reads the
// newest state, and stores its effects by proposing one entry. So it commits directly, with neither a journal nor a group,
// and keeps its locks or its claim only until it has its index; see package logged.

// isLogged reports whether the keys of the transaction have a replicated log.
func (t *txn) isLogged() bool { return t.c.logs.CoversProgram(t.job.To.View, t.job.To.Levels) }

// sendsEffects reports whether the branch itself brings its effects to other replicas.
func (p *partitionWrite) sendsEffects() bool { return !p.to.IsAlone() && !p.b.entry.IsLogged() }

// admitToLog returns what a logged step needs, after package owner has answered. A log that serves has all committed
// effects. So only a run that has to confirm each key as it reads it needs a probe.
func (p *partitionWrite) admitToLog(need owner.Need, i owner.Intent) owner.Need {
	switch {
	case need == owner.GetLead, need == owner.GetTerm:
		return need
	case !p.b.entry.Admit(p.to.Grant.Tenure):
		return owner.GetTerm // a probe waits for the log
	case !i.Wary:
		return owner.Nothing
	}
	return need
}

// awaitCommit is replicate for a logged branch.
func (b *branch) awaitCommit() {
	if b.openGate(); len(b.partitions) > 0 {
		p := b.partitions[0]
		p.sent = true
		p.to.AllowTransfer(b.written)
		b.entry.See(b.group.Pending())
		b.expect()
		b.c.logs.Await(&b.entry, &p.to, 0, p)
	}
	b.end()
	b.arrive(nil)
}

// awaitSeen ends a logged branch whose program was aborted. then gets nil once all that it has read is committed.
func (b *branch) awaitSeen(then committer) {
	b.entry.Abort()
	for _, p := range b.partitions {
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
	if len(asked) > 0 {
		d.c.node.Options.EndTurn()
		return awaitAll(asked)
	}
	if !d.local.entry.IsLogged() {
		return nil
	}
	return d.c.await(d.local.awaitSeen)
}

// Committed implements logged.Waiter. A run is repeated if its term has ended without it.
func (p *partitionWrite) Committed(err error) {
	if p.c.node.Owner.Release(&p.to.Grant); err == message.ErrMoved {
		err, p.b.isDropped = message.ErrConflict, true
	}
	p.b.arrive(err)
}
