package txn

import (
	"slices"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/internal/writes"
	"kvstore/cluster/coordinator/lineage"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/op"
	"kvstore/cluster/owner/term"
	"kvstore/cluster/rpc/wire"
	"kvstore/storage/recycle"
)

// A transaction stores its name with one key that it writes, its home, so that a retry can tell whether it has run;
// see package retry. The home is the key of the request, or its lineage.Marker if the program has not written that
// key. Without a request's key, it is that of the first write. With replicated logs the name goes into the log of the home, whose
// record it leaves alone.

// sign follows a run of the program that has had effects. It returns false if the retry has to be waived.
func (t *txn) sign() bool {
	j, d := t.job, t.slow
	home := op.Step{Op: lineage.Sign, DB: j.To.Key.DB, Key: j.To.Key.Name, Needs: op.LikelyReply}
	if !t.routed {
		home.DB, home.Key = t.first.DB, t.first.Name
		j.SetHome(home.DB, home.Key)
	}
	k, isSpread := t.local.find(home.DB, home.Key), d != nil && len(d.remotes) > 0
	mayTear := d != nil && j.To.Levels.Mode == op.Strict && !d.isStrict
	wroteInLogs := t.local.isLogged && t.local.wrote()
	switch {
	case mayTear, t.rest != 0:
		return false
	case t.local.hasOneLog() && t.local.wrote():
		j.SignIn(&t.local.partitions[0].inLog, len(t.after) == 0)
		return true
	case k != nil && (k.wrote() || k.loaded && wroteInLogs):
		t.err = k.signFor(j)
		return true
	case j.HasLocalClient() && !isSpread: // no other node runs a part of it, which spares the write
		return false
	case t.routed && j.To.Levels.Mode == op.Strict && !t.isLogged():
		home.Key = lineage.Marker(j.To.Key.Token)
	}
	home.Args = [][]byte{j.AppendSignature(nil)}
	steps := []op.Step{home}
	return t.Do(steps) != nil || len(steps[0].Out) == 0
}

// signOrWaive follows each run of a transaction that commits by itself.
func (t *txn) signOrWaive() {
	switch isSpread := t.slow != nil && slices.ContainsFunc(t.slow.remotes, (*remote).wrote); {
	case t.err != nil, t.discarded:
	case isSpread && t.job.Cmd.Attempt.Rerun.Hides():
		t.err = message.ErrLost // only the local branch knows what to hide
	case !t.job.Cmd.Attempt.Name.IsSet(), !t.local.wrote() && !isSpread && !t.mayPublishTwice(), t.sign():
	case t.job.HasLocalClient(), t.Detach() == nil:
		t.err = t.job.Waive()
	}
}

// noteFirst notes the key of a run's first write, or until then that of a read.
func (t *txn) noteFirst(steps []op.Step) {
	s := &steps[max(slices.IndexFunc(steps, func(s op.Step) bool { return s.Op.Write }), 0)]
	t.first.DB, t.first.Name, t.hasFirst = s.DB, append(t.first.Name[:0], s.Key...), s.Op.Write
}

// signFor adds the signature of a job to the key's link.
func (k *workingCopy) signFor(j *writes.Job) error {
	if b := k.p.b; b.isLogged {
		j.SignIn(&k.p.inLog, len(b.txn.after) == 0)
	} else if name := j.Cmd.Attempt.Name; name.IsSet() {
		k.signatures = j.AppendSignature(k.signatures)
		return k.checkBar(name)
	}
	return nil
}

func (k *workingCopy) checkBar(name lineage.Name) error {
	return k.p.runner.Admit(lineage.Attempt{Name: name}, &k.s.Object)
}

// sign does the work of a step with lineage.Sign. inherited is from its run.
func (k *workingCopy) sign(s *op.Step, inherited int64) error {
	if len(s.Args) != 1 {
		return wire.ErrMalformed
	}
	b := k.p.b
	if b.isLogged {
		name, reply := lineage.ReadSignature(s.Args[0])
		if k.p.inLog.Sign(name, reply, 0); !b.hasOneLog() { // its entry must not count without the other partitions
			b.effect = strictEffect
		}
		return nil
	}
	if err := k.checkBar(lineage.SignedBy(s.Args[0])); err != nil {
		return err
	}
	if !k.wrote() && b.c.node.KeepsRule(term.Home) {
		size := len(k.key.Name) + len(k.s.Stored())
		isCheap := size <= inflight.MaxKept && len(k.key.Name) <= maxSharedKey && b.written+size <= maxEntries/2
		if !k.strict || !isCheap || b.c.node.Options.Replica.RefusesGrowth() {
			s.Out = append(s.Out, 0)
			return nil
		}
		if err := k.p.runner.Carry(&k.s.Object, inherited); err != nil {
			return err
		}
		k.dot, k.size, k.carried = k.p.cmd.Dot, size, true
		b.written, b.effect = b.written+size, strictEffect
	}
	k.signatures = recycle.Append(k.signatures, s.Args[0])
	return nil
}

// beginLink follows the loading of the base.
func (k *workingCopy) beginLink() error {
	b := k.p.b
	if k.link = k.link[:0]; k.p.sendsEffects() {
		k.link = lineage.BeginLink(k.link, k.key.Token, &k.s.Object)
	}
	if b.txn == nil || !b.txn.job.Cmd.Attempt.Rerun.Hides() {
		return nil
	}
	j := b.txn.job
	if k.p.cmd.Attempt = j.Cmd.Attempt; k.key.Token != j.To.Key.Token {
		return nil
	}
	return k.p.runner.Admit(j.Cmd.Attempt, &k.s.Object)
}

// endLink adds the key's link to those that travel with its partition.
func (k *workingCopy) endLink() {
	from := len(k.p.links)
	if len(k.link) > 0 {
		k.p.links = lineage.EndLink(append(k.p.links, k.link...), &k.s.Object, k.signatures)
	}
	if isHeld := k.p.b.claim != nil || k.p.journal != nil; isHeld { // no write overtakes it, but it may overtake one
		k.wholeLink, k.p.links = nil, k.p.c.replicas.AppendUnsentLinks(k.p.links, k.key.Token)
	} else {
		k.wholeLink = k.p.links[from:]
	}
}

// signOrLeave is signOrWaive for a transaction of a group that has had effects.
func (m *groupedTxn) signOrLeave() {
	switch t := m.txn; {
	case t.err != nil, !t.job.Cmd.Attempt.Name.IsSet():
	case t.sign():
		m.leaves = t.err == message.ErrLost
	case t.job.HasLocalClient():
		t.err = t.job.Waive()
	default:
		m.leaves = true
	}
}
