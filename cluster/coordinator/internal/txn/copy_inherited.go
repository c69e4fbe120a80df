package txn

import (
	"kvstore/cluster/coordinator/lineage"
	"kvstore/cluster/op"
	"kvstore/cluster/vclock"
)

// A new leader inherits the records of earlier terms. A run may read, replace or delete such a record as it is, once a
// majority is known to have it. But the former leader may hold a later version that no majority has got, and which
// can still replace it. So a probe first stores the record in the present term for two kinds of steps:
//
//   - An edit of a large collection. A later leader could not apply its entry to that other version.
//   - A write without an effect, such as SREM of a missing member, which that version would undo.

// needsProbe reports whether a probe has to ask about the record that was just loaded, bring it into the present term,
// or end that term.
func (k *workingCopy) needsProbe(present vclock.Term) bool {
	o := &k.s.Object
	if !k.readsInherited(present) {
		return o.Term > present
	}
	isDecided := k.isProbed() && k.isAgreed() || k.p.c.node.IsDecided(k.key.Token, o)
	mayNeedCarry := k.mustCarry || o.Paged() // most steps on other records have an effect
	return !isDecided || mayNeedCarry && !k.mayKeep(o)
}

// readsInherited reports whether the steps rely on a record of an earlier term. The only replica has no rival, and
// a log has decided on all records.
func (k *workingCopy) readsInherited(present vclock.Term) bool {
	isEarlier := k.s.Object.Term != 0 && k.s.Object.Term < present
	return isEarlier && k.read && k.p.sendsEffects()
}

// mayKeep guesses before the steps that they can leave a record in its term, so that all keys share a round trip.
func (k *workingCopy) mayKeep(o *vclock.Object) bool {
	switch shown, _ := o.Shown(); {
	case k.mustCarry:
		return false
	case k.p.c.node.Options.Replica.RefusesGrowth(): // most writes will be refused
	case k.mayEdit:
		return false
	case shown == vclock.TypeNone:
		return !k.mayWrite
	}
	return true
}

// checkInherited follows a step on a strict key. It returns errUnprepared if the step has to run again, on the same
// record in the present term.
func (k *workingCopy) checkInherited(s *op.Step) error {
	if !k.readsInherited(k.p.tenure.Term) {
		return nil
	}
	switch c := &k.p.call; c.Does() {
	case op.Edits:
		frees := func() bool { return c.Opened().Len() < k.s.Object.Collection.Summary.Len() }
		if err := k.p.c.node.Options.Replica.WriteError(frees); err != nil {
			return err // or refused writes would use up the reserve for deletions
		}
		k.mustCarry = k.s.Object.Paged()
	case op.NoEffect:
		onlyReads := !s.Op.Write || s.Op.Declines != nil && s.Op.Declines(s.Args)
		k.mustCarry = !onlyReads && k.p.runner.Settles() || s.Op == lineage.Sign
	}
	if !k.mustCarry {
		return nil
	}
	k.read, k.loaded = false, false
	return errUnprepared
}
