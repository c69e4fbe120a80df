package txn

import (
	"cmp"
	"time"

	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/op"
	"kvstore/cluster/replica/hold"
)

// Flush implements Tx.
func (t *txn) Flush(db int, repeatable bool, flush func() error) error {
	if t.Detach() == nil {
		t.err = t.slow.flush(db, repeatable && t.steps == 0, flush)
	}
	return t.err
}

// flush empties a database while the run holds its keys. It cannot be undone, so it makes the checks of a
// commit first.
func (d *detached) flush(db int, repeatable bool, flush func() error) error {
	if d.isUnwanted() {
		return op.ErrTimeout
	}
	if err := d.checkListings(true); err != nil {
		return err
	}
	if err := d.checkGuesses(); err != nil {
		return err
	}
	d.endGuesses() // their copies would outlast the flush
	if err := d.job.Waive(); err != nil {
		return err
	}
	if err := d.probeAll(); err != nil {
		return err
	}
	if err := d.prepare(); err != nil {
		return err
	}
	if err := flush(); err != nil {
		return err
	}
	d.flushed, d.lastRun = true, d.lastRun || !repeatable
	if err := d.confirmGate(); err != nil {
		return err
	}
	for _, r := range d.remotes {
		r.send(branchForget, message.AppendNumber(nil, db+1))
	}
	d.c.node.Options.EndTurn()
	return cmp.Or(d.local.forget(db), awaitAll(d.remotes))
}

// forget drops the effects on a database that was flushed, on all if db is negative. The keys stay claimed.
func (b *branch) forget(db int) error {
	for _, k := range b.keys {
		if db >= 0 && int(k.key.DB) != db {
			continue
		}
		if k.wrote() {
			b.c.node.Options.Replica.NoteDropped(k.key.Token, &k.s.Object)
		}
		b.written -= k.size
		k.copyUse = copyUse{p: k.p, hasEvents: k.hasEvents, strict: k.strict}
		if err := k.open(false); err != nil {
			return err
		}
	}
	return nil
}

// isPurged reports whether a change that clients would not see is only the removal of a record that counted
// as absent already. That happens in the background after a flush.
func (k *workingCopy) isPurged() bool {
	return k.base == 0 && k.horizon == k.p.b.c.node.Options.Replica.Horizon(k.key.DB)
}

// precedesFlush reports whether the change that check has found is a flush which has overtaken the commit of several
// branches. The whole run is before that flush (see hasMetFlush), which removes its effects in all branches.
func (k *workingCopy) precedesFlush() bool {
	b := k.p.b
	horizon := b.c.node.Options.Replica.Horizon(k.key.DB)
	isAfterSteps := k.horizon < horizon && k.dot.Time <= horizon
	return isAfterSteps && b.company != alone && !k.strict
}

var errFlush = op.Internal("the transaction has met a flush")

// flushWatch finds out whether a run may have seen some keys before the flush of another client, and some after it.
type flushWatch struct {
	since hold.Mark
	dbs   hold.Databases // of the steps
}

func (w *flushWatch) note(db uint8) { w.dbs |= hold.Database(db) }

// hasMetFlush is asked after the last step. No node flushes before this one is held, so the steps of a run that has
// met no hold are all before the flush. A run that has flushed by itself cannot be repeated.
func (d *detached) hasMetFlush() bool {
	return !d.flushed && d.c.node.Options.Replica.Holds().HasHeldSince(d.flushWatch.since, d.flushWatch.dbs)
}

// awaitFlush follows errFlush. The transaction holds no key meanwhile.
func (d *detached) awaitFlush() {
	began := time.Now()
	d.c.node.Options.EndTurn()
	if over := d.c.node.Options.Replica.Holds().Over(d.flushWatch.dbs); over != nil {
		<-over
	}
	d.excuse(time.Since(began))
}
