package txn

import (
	"slices"
	"time"

	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/op"
	"kvstore/cluster/owner"
	"kvstore/cluster/owner/term"
)

// checkStrict checks the record of a strict key that was just loaded.
func (k *workingCopy) checkStrict() error {
	p, o := k.p, &k.s.Object
	need, err := k.getGrant(p.c.replicas.StrictIntent(k.read, k.key, o))
	if err != nil {
		return err
	}
	isSloppy := p.b.isMixed && o.Term == 0 // no entry confirms such a record
	isProbed := k.isProbed() && (!isSloppy || k.isAgreed())
	isKnown := need == owner.Nothing || need == owner.ReadQuorum && isProbed
	isKnown = isKnown && !k.needsProbe(p.to.Grant.Tenure.Term)
	if !isKnown || !p.c.JournalAdmits(&p.to, k.key) {
		p.b.metUnknownKey = p.b.metUnknownKey || !isKnown
		k.read, k.loaded = false, false
		return errUnprepared
	}
	p.tenure, p.depends = p.to.Grant.Tenure, true
	return nil
}

// becomeStrict admits a step again whose key has turned out to be strict.
func (k *workingCopy) becomeStrict(s *op.Step) error {
	k.strict, k.read, k.loaded = true, false, false
	if err := k.p.rep.BecomeStrict(true); err != nil {
		return err
	}
	return k.ready(s)
}

// raiseIfContended follows a program that has failed. Runs at the primaries of two data centres would take the lead
// of a strict key from each other, and seldom get as far as rerunStrict. Strict runs meet at one node, and take turns.
func (d *detached) raiseIfContended() {
	mayRaise := isConflict(d.err) && d.job.To.IsApart() && d.c.usesJournals()
	if mayRaise && slices.ContainsFunc(d.local.keys, (*workingCopy).mayWriteStrict) {
		d.job.RaiseToStrict()
	}
}

// mayWriteStrict also knows a key whose probe has failed before its record was loaded.
func (k *workingCopy) mayWriteStrict() bool {
	stored := &k.p.b.stored
	return k.mayWrite && (k.strict || k.load(stored, false) == nil && stored.Object.Term != 0)
}

// hasStrict reports whether the branch has used a strict key that other nodes replicate, or that a log has.
func (b *branch) hasStrict() bool {
	return slices.ContainsFunc(b.partitions, func(p *partitionWrite) bool {
		return p.tenure != nil && (!p.to.IsAlone() || b.isLogged)
	})
}

// isOverdue reports whether a run must not commit, because its client may have got a timeout and written
// the strict keys since. Only the program's own time extends the deadline.
func (d *detached) isOverdue() bool {
	b := d.local
	d.job.AllowProgress(time.Now())
	isLate := d.job.To.Deadline.IsOverBy(time.Now(), d.ran+b.timeout()-b.levels.Timeout) && d.c.node.KeepsRule(term.Deadline)
	return isLate && !d.job.HasLocalClient() && b.hasStrict()
}

// probesFirst reports whether a probe confirms every strict key before a step reads it, because other branches
// may commit on what it shows. The claim lasts for that round trip. Any other branch confirms what it has
// read when it replicates, after it has released its keys.
func (b *branch) probesFirst() bool { return b.claim != nil && b.trust != trustLeader }

// probeAll makes the branches probe first, for a run that does more than commit one branch. It returns message.ErrConflict
// if it comes too late for this run.
func (d *detached) probeAll() error {
	d.probesFirst = true
	if d.local.trust != trustLeader {
		return nil
	}
	d.local.trust = trustNothing
	if d.stepped {
		return message.ErrConflict
	}
	return nil
}

// obeyCluster raises the levels of a key as far as its prefix or the profile demands, whatever the program has declared.
func (k *workingCopy) obeyCluster() error {
	switch b := k.p.b; {
	case k.strict, b.trust == trustAnyCopy:
	case b.c.node.IsAlwaysStrict(k.key.DB, k.key.Name):
		if k.belongsToLog = b.isMixed; k.belongsToLog {
			return nil
		}
		k.strict = true
		return k.p.rep.BecomeStrict(true)
	case b.c.node.BarsFallbacks(k.key.DB):
		return k.p.rep.BarFallbacks()
	}
	return nil
}
