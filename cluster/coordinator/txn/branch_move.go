package txn

import (
	"cmp"
	"slices"

	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/coordinator/writes"
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
)

// A strict move cannot use the journal if it exceeds maxEntries. The
// next term may then drop the effect on one key and adopt that on the other. So such a move commits its source
// only after the destination is acknowledged. A failure in between leaves the data in both keys.

// noSource is the source of a run that moves nothing. No key has this token.
const noSource = ^ring.Token(0)

func (k *workingCopy) isSource() bool { return k.key.Token == k.p.b.source }

// movesWithin reports whether the branch moves data between its own keys.
func (b *branch) movesWithin() bool {
	isMove := b.source != noSource && b.wrote() && len(b.keys) > 1
	return isMove && slices.ContainsFunc(b.keys, (*workingCopy).isSource)
}

// commitInOrder is commit for the plan orderedHere.
func (b *branch) commitInOrder() error {
	if err := b.renew(); err != nil || !b.claim.Pin(b.timeout()) {
		return cmp.Or(err, message.ErrConflict)
	}
	others, err := b.splitOff()
	if err != nil {
		others.end()
		return err
	}
	before := b.reporting
	b.reporting, others.reporting = whenTold, whenTold
	defer func() { // the events keep the order of the steps
		b.changes = append(b.changes, others.changes...)
		slices.SortFunc(b.changes, func(x, y stepEvents) int { return x.index - y.index })
		if b.reporting = before; before == atCommit {
			b.releaseChanges(allWaves)
		}
	}()
	if err := others.commit(nil, alone); err != nil {
		return err
	}
	if b.commit(nil, together) != nil {
		b.isHalfMoved = true
		return op.ErrTimeout
	}
	return nil
}

// splitOff moves all keys but the source to a new branch. The claim of b goes on holding them.
func (b *branch) splitOff() (o *branch, err error) {
	o = newBranch(b.c)
	o.begin(b.v, b.levels, b.client, b.now, writes.CommitLease)
	o.txn, o.writer, o.effect, o.loaded, o.written = b.txn, b.writer, b.effect, b.loaded, b.written
	o.sending, o.ranAt, o.edits = b.sending, b.ranAt, b.edits
	b.index, b.byPartition = nil, nil
	b.keys, o.keys = divide(b.keys, (*workingCopy).isSource)
	b.events, o.events = divide(b.events, func(e stepEvents) bool { return e.key.isSource() })
	kept := b.keys[0].p
	b.partitions, o.partitions = divide(b.partitions, func(p *partitionWrite) bool { return p == kept })
	var beside []*workingCopy
	kept.keys, beside = divide(kept.keys, (*workingCopy).isSource)
	for _, p := range o.partitions {
		p.b = o
	}
	if len(beside) > 0 {
		err = o.continuePartition(kept, beside)
	}
	return o, err
}

// continuePartition gives keys a write of their own, under the lead and the term at which their steps ran.
func (b *branch) continuePartition(from *partitionWrite, keys []*workingCopy) error {
	p, err := b.partitionOf(keys[0].key.Token)
	if err != nil {
		return err
	}
	p.keys, p.tenure, p.to.Grant, p.depends = keys, from.tenure, b.c.node.Owner.Share(&from.to.Grant), from.depends
	for _, k := range keys {
		k.p = p
	}
	if from.to.Strict {
		return p.rep.BecomeStrict(true)
	}
	return nil
}

func divide[T any](all []T, matches func(T) bool) (matching, rest []T) {
	for _, v := range all {
		if matches(v) {
			matching = append(matching, v)
		} else {
			rest = append(rest, v)
		}
	}
	return matching, rest
}
