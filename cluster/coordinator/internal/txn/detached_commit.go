package txn

import (
	"cmp"
	"slices"
	"time"

	"kvstore/cluster/coordinator/internal/writes"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
)

// commit carries out a plan.
func (d *detached) commit(plan commitPlan) error {
	if d.aborted {
		return d.awaitSeen()
	}
	if plan == confirmDiscarded {
		return d.probeAll()
	}
	if d.isUnwanted() {
		return op.ErrTimeout
	}
	if d.isOverdue() {
		return op.ErrContended
	}
	switch plan {
	case rerunStrict:
		d.job.RaiseToStrict()
		return message.ErrConflict
	case directHere:
		return d.local.commit(d.shortcut(), alone)
	case directEverywhere:
		if err := d.prepare(); err != nil {
			return err
		}
		return d.commitAll()
	}
	return d.commitByJournal(plan)
}

// isUnwanted reports whether the client of the transaction, or its node, may have given up.
func (d *detached) isUnwanted() bool {
	return d.signs.IsGivenUp() || d.c.node.IsAbandoned(d.job.Sending)
}

// prepare makes sure that all branches can commit, as far as this node can know. Unless a claim is about
// to end, that takes no message.
func (d *detached) prepare() error {
	if err := d.local.refusal(); err != nil {
		return err
	}
	if err := d.local.renew(); err != nil {
		return err
	}
	rtt := d.local.roundTrip
	isShort := func(r *remote) bool { return time.Until(r.until) < max(d.lease, writes.ScriptLease)*2/3+3*rtt }
	if slices.ContainsFunc(d.remotes, isShort) || d.prolonger.wasUsed() { // Yield waits for only one lease
		for _, r := range d.remotes {
			r.send(branchRenew, nil)
		}
		d.c.node.Options.EndTurn()
		if err := awaitAll(d.remotes); err != nil {
			return err
		}
	}
	for _, r := range d.remotes {
		if r.call.IsBroken() {
			return message.ErrPeerLost
		}
		if time.Until(r.until) < commitMargin+rtt {
			return message.ErrConflict
		}
	}
	if d.local.claim.Left() < commitMargin {
		return message.ErrConflict
	}
	return nil
}

// commitAll commits all branches. If one of them fails, the error is ErrTimeout, unless none has stored
// anything.
func (d *detached) commitAll() error {
	if d.last == d.c.node.Options.Self && !d.local.claim.Pin(d.local.timeout()) {
		return message.ErrConflict
	}
	method := d.chooseReporting()
	stored, err := d.commitRound(method, false)
	if err == nil && d.last != 0 {
		var also bool
		also, err = d.commitRound(method, true)
		d.local.isHalfMoved, stored = stored && err != nil, stored || also
	}
	if err != nil && stored {
		return op.ErrTimeout
	}
	if err == nil && d.local.reporting == whenTold {
		d.reportInOrder()
	}
	return err
}

// commitRound commits the branch at d.last, or all others at the same time. stored says that one of them
// may have stored effects.
func (d *detached) commitRound(method uint8, last bool) (stored bool, failure error) {
	isDue := func(node ring.NodeID) bool { return (node == d.last) == last }
	for _, r := range d.remotes {
		if isDue(r.node) {
			r.send(method, nil)
		}
	}
	if isDue(d.c.node.Options.Self) {
		failure = d.local.commit(nil, together)
		stored = d.noteCommit(d.c.node.Options.Self, failure) && d.local.wrote()
	} else {
		d.c.node.Options.EndTurn()
	}
	for _, r := range d.remotes {
		if isDue(r.node) {
			_, err := r.await()
			stored = d.noteCommit(r.node, err) && r.wrote() || stored
			failure = cmp.Or(failure, err)
		}
	}
	return stored, failure
}
