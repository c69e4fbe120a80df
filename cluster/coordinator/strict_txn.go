package coordinator

import (
	"slices"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/term"
)

// isLed reports whether a step may run on a strict key, as far as that is known without the record.
// Under a claim, a probe confirms every key before it is read: other branches may commit on what it shows.
func (k *workingCopy) isLed(s *op.Step) bool {
	p, depends := k.p, k.dependsOnBase(s)
	if k.loaded && !depends {
		return true
	}
	if !k.isPrepared() {
		return false
	}
	t := p.b.c.o.Terms.At(p.part).Tenure(p.w.leadCount)
	if t == nil || p.tenure != nil && p.tenure != t {
		return false
	}
	if p.b.claim != nil && k.tenure != t && (depends || !t.Swept()) {
		return false
	}
	p.w.tenure = t
	return true
}

// admitStrict checks the record of a strict key that was just loaded.
func (k *workingCopy) admitStrict() error {
	p, o, t := k.p, &k.s.Object, k.p.w.tenure
	known := k.tenure == t || p.w.knows(o, t) || t.Swept() && !k.read
	// A probe carries a record of an earlier term. A claim keeps the parts of a collection in order.
	if !known || o.Term > t.Term || k.read && o.Term != 0 && o.Term != t.Term || o.Paged() && p.b.claim == nil && !p.w.isAlone() {
		k.read, k.loaded = false, false
		return errUnprepared
	}
	p.tenure = t
	p.noteRead()
	return nil
}

// becomeStrict runs a step again whose key has turned out to be strict.
func (k *workingCopy) becomeStrict(s *op.Step) error {
	k.strict, k.read, k.loaded = true, false, false
	if err := k.p.w.becomeStrict(); err != nil {
		return err
	}
	return k.run(s)
}

// hasStrict reports whether the branch has used a strict key that other nodes replicate.
func (b *branch) hasStrict() bool {
	return slices.ContainsFunc(b.parts, func(p *partWrite) bool { return p.tenure != nil && !p.w.isAlone() })
}

// isOverdue reports whether a run must not commit, because its client may have got a timeout and settled
// the strict keys since. Only the program's own time extends the deadline.
func (d *detached) isOverdue() bool {
	b := d.local
	return d.w.req == nil && b.hasStrict() && d.c.keeps(term.Deadline) &&
		time.Since(d.w.deadline) > d.ran+b.timeout()-b.levels.Timeout
}
