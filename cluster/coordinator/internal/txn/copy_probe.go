package txn

import (
	"cmp"
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"kvstore/cluster/coordinator/internal/writes"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/internal/codec"
	"kvstore/cluster/op"
	"kvstore/cluster/owner"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/vary"
)

// opProbe is the operation of a writes.Probe. Its reply is the digest of the record, its newest event, and 1 if it has run as strict.
var opProbe = &op.Op{Name: "probe", Write: true, Prepares: true, Run: func(c *op.Call) {
	newest, digest := c.Object.NewestDot(), uint64(0)
	if !c.Object.Empty() {
		digest = c.Object.Digest()
	}
	for _, word := range [...]uint64{digest, uint64(newest.Node), uint64(newest.Time)} {
		c.Out = binary.LittleEndian.AppendUint64(c.Out, word)
	}
	if c.Strict() {
		c.Out = append(c.Out, 1)
	}
}}

// maxProbes bounds the probes of a branch that are under way before its steps.
const maxProbes = 256

// newProbe returns a probe of the key under a grant, and an error if this node cannot run it.
func (k *workingCopy) newProbe(g owner.Grant) (writes.Probe, error) {
	b := k.p.b
	p := writes.Probe{View: b.c.node.View(), Key: k.key, Levels: b.levels, Client: b.client, Timeout: b.timeout(), Grant: g, MayTurnToLog: !k.mayWrite}
	p.Levels.W = k.p.to.Levels.W // a strict key may have raised it, and so chosen another lead
	if k.strict {                // its record may not say so yet
		p.Levels, p.Keeps = k.p.to.Levels, k.mayKeep
	}
	return p, b.checkPlace(p.View, p.View.Ring.PartitionOf(k.key.Token))
}

// probe probes a key under a grant, and calls then with the newest event that it saw. The key gets the
// grant of the probe, which the caller has to release.
func (k *workingCopy) probe(g owner.Grant, then func(newest vclock.Dot, err error)) {
	own := k.p.c.node.Owner
	p, err := k.newProbe(g)
	if err != nil {
		own.Release(&g)
		then(vclock.Dot{}, err)
		return
	}
	k.p.c.writes.Probe(p, opProbe, func(reply []byte, under *owner.Grant, err error) {
		if err != nil {
			then(vclock.Dot{}, err)
			return
		}
		r := codec.NewReader(reply)
		k.probed, k.agreed, k.under = true, r.LittleUint64(), own.Share(under)
		newest := vclock.Dot{Node: vclock.Incarnation(r.LittleUint64()), Time: hlc.Timestamp(r.LittleUint64())}
		k.isOfLog = r.More() && k.p.b.isMixed && !k.strict
		k.belongsToLog = k.belongsToLog || k.isOfLog
		then(newest, nil)
	})
}

// keepGrant lets the steps run under the grant of the key's probe, even if the lead is wanted elsewhere by
// now. Otherwise two nodes could take it from each other for ever.
func (k *workingCopy) keepGrant() {
	own := k.p.c.node.Owner
	if k.under.IsHeld() && !k.p.to.Grant.IsHeld() {
		k.p.to.Grant = own.Share(&k.under)
	}
	own.Release(&k.under)
}

// prepare probes keys, and waits for that. Meanwhile the branch holds up no ring, because a probe may be waiting
// for the same ring. No branch has stored anything yet.
func (b *branch) prepare(keys []*workingCopy) error {
	if len(keys) == 0 {
		return nil
	}
	if b.txn != nil {
		b.txn.slow.hasProbed = true
		defer func(began time.Time) { b.txn.slow.ran -= time.Since(began) }(time.Now())
	}
	for _, p := range b.partitions {
		p.unpin()
	}
	err := b.awaitProbes(keys)
	for _, p := range b.partitions {
		err = cmp.Or(p.pin(), err)
	}
	return err
}

func (b *branch) awaitProbes(keys []*workingCopy) (err error) {
	for some := range slices.Chunk(keys, vary.Probes.Or(maxProbes)) {
		done := make(chan error, len(some))
		for _, k := range some {
			k.probe(b.c.node.Owner.Share(&k.p.to.Grant), func(_ vclock.Dot, err error) { done <- err })
		}
		b.c.node.Options.EndTurn()
		for range some {
			err = cmp.Or(err, <-done)
		}
		for _, k := range some {
			k.keepGrant()
		}
		if errors.Is(err, op.ErrTimeout) {
			return message.ErrPeerLost // the outcome is known: nothing was written
		} else if err != nil {
			return err
		}
		for _, k := range some {
			k.awaitApplied()
		}
	}
	return nil
}

// confirm makes a quorum hold a key that was only read, and that replicas hold in another version. Often
// that is a later write of this node. A version of another node may be one that the run has missed. If this
// node has lost the partition meanwhile, a read does what the probe cannot.
func (k *workingCopy) confirm() {
	b := k.p.b
	b.expect()
	grant := b.c.node.Owner.Share(&k.p.to.Grant)
	check := func(newest vclock.Dot, err error) {
		b.c.node.Owner.Release(&grant)
		isOwn := newest == k.newest || newest.Time == 0 || newest.Node == b.c.node.Incarnation(b.v, k.p.partition)
		isConcurrent := k.p.to.IsApart() && b.v.IsDistant(newest.Node)
		if err == nil && !isOwn && !isConcurrent {
			k.noteStale()
			err = message.ErrConflict
		}
		b.arrive(err)
	}
	k.probe(b.c.node.Owner.Share(&grant), func(newest vclock.Dot, err error) {
		switch b.c.node.Owner.Release(&k.under); {
		case err == message.ErrMoved && k.isFinal() && k.p.to.Levels.W == op.Quorum:
			b.c.reads.ReadAgreed(k.key, op.Levels{R: op.Quorum, W: op.All, Mode: k.p.to.Levels.Mode, Timeout: b.timeout(), Limit: b.levels.Limit}, func(o *vclock.Object, err error) {
				if err == nil {
					newest = o.NewestDot()
				}
				check(newest, err)
			})
		case err == nil && k.strict && !k.under.Tenure.SameTerm(k.p.tenure): // a doubling renews the tenure
			check(newest, message.ErrConflict)
		default:
			check(newest, err)
		}
	})
}

// isFinal reports whether the steps on the key cannot run again. Other branches may have stored their effects by
// now, unless the key is strict: then they wait for the vote of its journal.
func (k *workingCopy) isFinal() bool {
	b := k.p.b
	othersHaveStored := b.company != alone && !k.strict
	return b.wrote() || b.hasSeveralClients() || othersHaveStored
}

// noteStale says that the local copy of the key's partition has missed a write. After a doubling, the keys of one
// partitionWrite may be in both halves.
func (k *workingCopy) noteStale() {
	node := k.p.c.node
	node.Note(owner.Stale, node.View().Ring.PartitionOf(k.key.Token))
}

// cover gives a key that was replaced unread the second run of a single write.
func (k *workingCopy) cover(unseen *vclock.Object) {
	b := k.p.b
	b.expect()
	var o vclock.Object
	replaces := !k.read && o.Decode(k.effect) == nil && len(o.Siblings) == 1
	if !replaces || unseen == nil {
		k.noteStale()
		b.arrive(op.ErrTimeout)
		return
	}
	p, err := k.newProbe(owner.Grant{})
	if err != nil {
		b.arrive(err)
		return
	}
	b.c.writes.Cover(p, k.dot, unseen, func(_ []byte, _ *owner.Grant, err error) { b.arrive(err) })
}
