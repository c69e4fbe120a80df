package coordinator

import (
	"cmp"
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/owner"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

// A probe is a write without effect. Like any write that depends on the value, it gets the lead, replaces
// a damaged record, reads a quorum, and ends when a quorum holds what it saw. It bypasses the queue of its
// key, which its own transaction may hold.
var opProbe = &op.Op{Name: "probe", Write: true, Run: func(c *op.Call) {
	newest, digest := c.Object.NewestDot(), uint64(0)
	if !c.Object.Empty() {
		digest = c.Object.Digest()
	}
	for _, word := range [...]uint64{digest, uint64(newest.Node), uint64(newest.Time)} {
		c.Out = binary.LittleEndian.AppendUint64(c.Out, word)
	}
}}

// opProbeElements is opProbe for a key whose first step is on a collection.
var opProbeElements = &op.Op{Name: "probe-elements", Write: true, Elements: true, Run: opProbe.Run}

// opReplace stands for effects that do not depend on the value. It never runs.
var opReplace = &op.Op{Name: "replace", Write: true, Depends: op.Never}

// maxProbes bounds the probes of a branch that are under way before its steps.
const maxProbes = 256

// newWrite returns a write of the key, if enough nodes can acknowledge it.
func (k *workingCopy) newWrite(o *op.Op, then func(*writeOp, error)) (*writeOp, error) {
	b := k.p.b
	levels := b.levels
	if k.strict { // its record may not say so yet
		levels = k.p.levels
	}
	w := b.c.getWrite(b.c.view.Load(), k.key, o, nil, levels)
	w.origin, w.role, w.then, w.began = b.client, forBranch, then, time.Now()
	if err := b.chooseFor(&w.replication); err != nil {
		b.c.putWrite(w)
		return nil, err
	}
	w.deadline = w.began.Add(b.timeout())
	w.Keep()
	return w, nil
}

// probe probes a key under a grant, and calls then with the newest event that it saw. The key gets the
// grant of the probe, which the caller has to release.
func (k *workingCopy) probe(g owner.Grant, then func(newest vclock.Dot, err error)) {
	own, probe := k.p.c.own, opProbe
	if k.elements {
		probe = opProbeElements
	}
	w, err := k.newWrite(probe, func(w *writeOp, err error) {
		if err != nil {
			then(vclock.Dot{}, err)
			return
		}
		r := fields{rest: w.call.Out}
		k.probed, k.agreed, k.under = true, r.word(), own.Share(&w.grant)
		then(vclock.Dot{Node: vclock.Incarnation(r.word()), Time: hlc.Timestamp(r.word())}, nil)
	})
	if err != nil {
		own.Release(&g)
		then(vclock.Dot{}, err)
		return
	}
	w.grant = g
	w.enter(writeApplying)
}

// keepGrant lets the steps run under the grant of the key's probe, even if the lead is wanted elsewhere by
// now. Otherwise two nodes could take it from each other for ever.
func (k *workingCopy) keepGrant() {
	own := k.p.c.own
	if k.under.IsHeld() && !k.p.grant.IsHeld() {
		k.p.grant = own.Share(&k.under)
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
		defer func(began time.Time) { b.txn.slow.ran -= time.Since(began) }(time.Now())
	}
	for _, p := range b.parts {
		p.unpin()
	}
	err := b.awaitProbes(keys)
	for _, p := range b.parts {
		err = cmp.Or(p.pin(), err)
	}
	return err
}

func (b *branch) awaitProbes(keys []*workingCopy) (err error) {
	for some := range slices.Chunk(keys, maxProbes) {
		done := make(chan error, len(some))
		for _, k := range some {
			k.probe(b.c.own.Share(&k.p.grant), func(_ vclock.Dot, err error) { done <- err })
		}
		b.c.o.EndTurn()
		for range some {
			err = cmp.Or(err, <-done)
		}
		for _, k := range some {
			k.keepGrant()
		}
		if errors.Is(err, op.ErrTimeout) {
			return errPeerLost // the outcome is known: nothing was written
		} else if err != nil {
			return err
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
	grant := b.c.own.Share(&k.p.grant)
	check := func(newest vclock.Dot, err error) {
		b.c.own.Release(&grant)
		isOwn := newest == k.newest || newest.Time == 0 || newest.Node == b.c.incarnation(b.v, k.p.part)
		if err == nil && !isOwn {
			b.c.note(owner.Stale, k.p.part)
			err = errConflict
		}
		b.arrive(err)
	}
	k.probe(b.c.own.Share(&grant), func(newest vclock.Dot, err error) {
		switch b.c.own.Release(&k.under); {
		case err == errMoved && b.isFinal() && k.p.levels.W == op.Quorum:
			b.c.readKey(k.key, op.Levels{R: op.Quorum, W: op.All, Mode: k.p.levels.Mode, Timeout: b.timeout()}, func(o *vclock.Object, err error) {
				if err == nil {
					newest = o.NewestDot()
				}
				check(newest, err)
			})
		case err == nil && k.strict && k.under.Tenure != k.p.tenure:
			check(newest, errConflict)
		default:
			check(newest, err)
		}
	})
}

// cover gives a key that was replaced unread the second run of a single write; see writeOp.cover.
func (k *workingCopy) cover(unseen *vclock.Object) {
	b := k.p.b
	b.expect()
	var o vclock.Object
	replaces := !k.read && o.Decode(k.effect) == nil && len(o.Siblings) == 1
	if !replaces || unseen == nil {
		b.c.note(owner.Stale, k.p.part)
		b.arrive(op.ErrTimeout)
		return
	}
	w, err := k.newWrite(opReplace, func(_ *writeOp, err error) { b.arrive(err) })
	if err != nil {
		b.arrive(err)
		return
	}
	w.wrote, w.outcome, w.dot = true, runStored, k.dot
	w.enter(w.runAgain(unseen))
}
