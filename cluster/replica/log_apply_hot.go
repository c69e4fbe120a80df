package replica

import (
	"bytes"
	"slices"

	"kvstore/cluster/vclock"
)

// The entries of a hot key follow each other closely, and a round is stored as a whole. So the applier merges the parts
// of one collection together, and stores only the last version of each record.

// joinParts chains each part of the planned entries to the part before it on its key. Only the last one of a chain is
// staged, with the edits of all. It reports whether there is a chain.
func (a *applier) joinParts() (hasChain bool) {
	for _, p := range a.planned {
		for i := p.from; i < p.to; i++ {
			sent := &a.sent[i]
			if sent.previous, sent.isContinued = nil, false; sent.form != formPart {
				continue
			}
			if last := lastSentOf(a.sent[:p.from], sent.key); last != nil && last.isPart() {
				sent.previous, last.isContinued, hasChain = last, true, true
			}
		}
	}
	return hasChain
}

func lastSentOf(effects []sentEffect, k Key) *sentEffect {
	for i := len(effects) - 1; i >= 0; i-- {
		if effects[i].key.equals(k) {
			return &effects[i]
		}
	}
	return nil
}

// buildsOnNothing reports whether the chain that ends with a part needs no base.
func (e *sentEffect) buildsOnNothing() bool {
	for e.previous != nil {
		e = e.previous
	}
	return e.form == formFirstPart
}

// appendEdits appends the edits of the chain that ends with a part, in their order. It decodes each part into o, which
// has the last one in the end.
func (e *sentEffect) appendEdits(edits vclock.Elements, o *vclock.Object) (_ vclock.Elements, err error) {
	if e.previous != nil {
		edits, err = e.previous.appendEdits(edits, o)
	}
	if err != nil || e.decode(o) != nil {
		return edits, errPayload
	}
	return append(edits, o.Collection.Elements...), nil
}

// changesOfBatch returns the changes that store the batch. They lack the records that a later effect replaces.
func (a *applier) changesOfBatch() (first *Change) {
	a.changes, a.beside = a.changes[:0], a.beside[:0]
	for _, f := range a.batch {
		a.changes = append(a.changes, f.Change)
	}
	for i, f := range a.batch[:min(len(a.batch), roundEffects)] { // the others are of the last entry
		distance := slices.IndexFunc(a.batch[i+1:], func(later *effect) bool { return later.key.equals(f.key) })
		if distance >= 0 {
			a.replace(&a.changes[i], &a.changes[i+1+distance])
		}
	}
	for i := len(a.changes) - 1; i >= 0; i-- {
		a.changes[i].Next, first = first, &a.changes[i]
	}
	return first
}

// replace takes out of a change what a later one on its key writes again.
func (a *applier) replace(c, later *Change) {
	start := len(a.beside)
	for _, r := range c.Beside {
		if r.Value == nil || !slices.ContainsFunc(later.Beside, func(o Record) bool { return bytes.Equal(o.Key, r.Key) }) {
			a.beside = append(a.beside, r)
		}
	}
	later.Delta ^= c.Delta
	*c = Change{Tally: c.Tally, Beside: a.beside[start:]}
}
