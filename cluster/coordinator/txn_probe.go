package coordinator

import (
	"cmp"
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"kvstore/cluster/hlc"
	"kvstore/cluster/op"
	"kvstore/cluster/version"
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

// writeOwner takes the outcome of a write that is part of a transaction. w is valid during the call.
type writeOwner interface {
	written(w *writeOp, err error)
}

type writtenFunc func(w *writeOp, err error)

func (f writtenFunc) written(w *writeOp, err error) { f(w, err) }

// probe probes a key, and calls then with the newest event that it saw.
func (k *workingCopy) probe(then func(newest version.Dot, err error)) {
	b, op := k.p.b, opProbe
	if k.elements {
		op = opProbeElements
	}
	w, err := b.newWrite(b.c.view.Load(), k.key, op)
	if err != nil {
		then(version.Dot{}, err)
		return
	}
	w.owner = writtenFunc(func(w *writeOp, err error) {
		if err != nil {
			then(version.Dot{}, err)
			return
		}
		r := fields{rest: w.call.Out}
		k.probed, k.agreed, k.leadCount = true, r.word(), w.leadCount
		k.tenure = w.tenure
		then(version.Dot{Node: version.Incarnation(r.word()), Time: hlc.Timestamp(r.word())}, nil)
	})
	w.began, w.kept = time.Now(), false
	w.deadline = w.began.Add(b.timeout())
	w.Keep()
	w.enter(writeApplying)
}

// prepare probes keys, and waits for that.
func (b *branch) prepare(keys []*workingCopy) (err error) {
	if b.txn != nil && len(keys) > 0 {
		defer func(began time.Time) { b.txn.slow.ran -= time.Since(began) }(time.Now())
	}
	for some := range slices.Chunk(keys, maxProbes) {
		done := make(chan error, len(some))
		for _, k := range some {
			k.probe(func(_ version.Dot, err error) { done <- err })
		}
		b.c.o.EndTurn()
		for range some {
			err = cmp.Or(err, <-done)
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
// that is a later write of this node. A version of another node may be one that the run has missed.
func (k *workingCopy) confirm() {
	b := k.p.b
	b.expect()
	k.probe(func(newest version.Dot, err error) {
		if err == nil && newest != k.newest && newest.Time != 0 && newest.Node != b.c.incarnation(b.v, k.p.part) {
			b.v.unsettle(k.p.part)
			err = errConflict
		}
		if err == nil && k.strict && k.tenure != k.p.tenure {
			err = errConflict
		}
		b.arrive(err)
	})
}

// cover gives a key that was replaced unread the second run of a single write; see writeOp.cover.
func (k *workingCopy) cover() {
	b := k.p.b
	b.expect()
	var o version.Object
	if k.read || o.Decode(k.effect) != nil || len(o.Siblings) != 1 {
		b.arrive(op.ErrTimeout)
		return
	}
	w, err := b.newWrite(b.c.view.Load(), k.key, opReplace)
	if err != nil {
		b.arrive(err)
		return
	}
	w.owner = writtenFunc(func(_ *writeOp, err error) { b.arrive(err) })
	w.began, w.kept = time.Now(), false
	w.deadline = w.began.Add(b.timeout())
	w.wrote, w.outcome, w.dot, w.stale = true, runStored, k.dot, k.stale.Clone()
	w.Keep()
	w.enter(w.runAgain())
}
