package replica

import (
	"slices"
	"unsafe"

	"kvstore/cluster/ring"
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
		c := f.Change
		if f.replaces >= 0 {
			earlier := &a.changes[f.replaces]
			c.Delta ^= earlier.Delta
			*earlier = Change{Tally: earlier.Tally, Beside: earlier.Beside}
		}
		a.changes = append(a.changes, c)
	}
	for i, f := range slices.Backward(a.batch) {
		c := &a.changes[i]
		if isReplaced := c.Value == nil; isReplaced || f.replaces >= 0 {
			c.Beside = a.notWrittenLater(c.Beside)
		}
		c.Next, first = first, c
	}
	clear(a.written)
	return first
}

// notWrittenLater leaves out the records that earlier calls have had. It gets those of the last effect first.
func (a *applier) notWrittenLater(records []Record) []Record {
	if a.written == nil {
		a.written = make(map[string]struct{})
	}
	start := len(a.beside)
	for _, r := range slices.Backward(records) {
		before := len(a.written)
		if a.written[unsafe.String(unsafe.SliceData(r.Key), len(r.Key))] = struct{}{}; len(a.written) > before {
			a.beside = append(a.beside, r)
		}
	}
	return a.beside[start:]
}

// leafFilter is a set of leaves with false positives. It spares most effects a search of the batch.
type leafFilter [roundEffects / 4]uint64

func (s *leafFilter) place(t ring.Token) (word *uint64, bit uint64) {
	leaf := leafOf(t)
	return &s[int(leaf/64)%len(s)], 1 << (leaf % 64)
}

func (s *leafFilter) add(t ring.Token) {
	word, bit := s.place(t)
	*word |= bit
}

// near returns effects of the batch, or nil if none of them is in the leaf of a token.
func (s *leafFilter) near(t ring.Token, effects []*effect) []*effect {
	if word, bit := s.place(t); *word&bit == 0 {
		return nil
	}
	return effects
}
