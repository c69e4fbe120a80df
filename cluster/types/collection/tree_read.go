package collection

import (
	"bytes"
	"slices"
)

// find returns the value of a key, or nil. It is valid until the next change.
func (g *pager) find(p *page, key []byte) []byte {
	for p.level > 0 {
		p = g.child(p, p.childFor(key).value)
	}
	return p.seek(key).value
}

// lastKey returns the highest key below p. It is valid until the next change.
func (g *pager) lastKey(p *page) []byte {
	if p.hasEnds() && len(g.ends[1].items) == 0 {
		p = g.child(p, p.itemAt(p.itemAt(0).end).value)
	}
	return g.outermost(p, atEnd).lastItem().key
}

// outermost returns the first or the last leaf below p.
func (g *pager) outermost(p *page, side edge) *page {
	for p.level > 0 {
		if side == atStart {
			p = g.child(p, p.itemAt(0).value)
		} else {
			p = g.child(p, p.lastItem().value)
		}
	}
	return p
}

// before returns the weight of the elements with lower keys than key.
func (g *pager) before(p *page, key []byte) (w weight) {
	for p.level > 0 {
		child := p.childFor(key)
		for it := range p.all {
			if it.start == child.start {
				break
			}
			w.add(p.weightOf(it))
		}
		if child.start > 0 && bytes.Equal(child.key, key) {
			return w
		}
		p = g.child(p, child.value)
	}
	for it := range p.all {
		if bytes.Compare(it.key, key) >= 0 {
			break
		}
		w.add(p.weightOf(it))
	}
	return w
}

// walk is a walk over living elements by their index.
type walk struct {
	skip    int // living elements to pass first
	left    int // living elements to visit
	reverse bool
	lend    bool // the visitor may keep slices
	passes  bool // the visitor keeps none, and starts no other pass; see tree_pass.go
	sample  sample
}

// walk visits the living elements below p. It returns false when the walk is over.
func (g *pager) walk(p *page, w *walk, visit func(key, value []byte) bool) bool {
	if !w.reverse {
		for rest := p.items; len(rest) > 0; {
			var key, value []byte
			if key, value, rest = rest.Cut(); !g.step(p, key, value, w, visit) {
				return false
			}
		}
		return true
	}
	starts := make([]int, 0, 64)
	for it := range p.all {
		starts = append(starts, it.start)
	}
	for _, start := range slices.Backward(starts) {
		if it := p.itemAt(start); !g.step(p, it.key, it.value, w, visit) {
			return false
		}
	}
	return true
}

// step is walk for one item of p.
func (g *pager) step(p *page, key, value []byte, w *walk, visit func(key, value []byte) bool) bool {
	if n := p.livingIn(value); n <= w.skip {
		w.skip -= n
		return true
	}
	if p.level > 0 {
		if w.passes {
			return g.walk(g.passChild(p, value, w), w, visit)
		}
		return g.walk(g.child(p, value), w, visit)
	}
	p.lent = p.lent || w.lend
	w.left--
	return visit(key, value) && w.left > 0
}

// search visits the elements from a key on, removed ones too, until visit returns false. It skips
// pages and elements whose weight does not match; a nil function matches all. It must not look at the digest.
func (g *pager) search(p *page, from []byte, matches func(weight) bool, visit func(key, value []byte) bool) bool {
	first := 0
	if p.level > 0 {
		first = p.childFor(from).start
	}
	for it := range p.all {
		switch {
		case it.start < first || matches != nil && !matches(p.agesOf(it)):
		case p.level > 0:
			if !g.search(g.child(p, it.value), from, matches, visit) {
				return false
			}
		case bytes.Compare(it.key, from) >= 0 && !visit(it.key, it.value):
			return false
		}
	}
	return true
}
