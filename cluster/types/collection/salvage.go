package collection

import (
	"kvstore/cluster/vclock"
)

// Verify reads all pages, so that a missing one aborts.
func (c *Copy) Verify() { c.Salvage(func(error) bool { return false }) }

// Salvage gives up the pages whose error is damage, with all elements below them. It must be the
// first use of an opened copy.
func (c *Copy) Salvage(damage func(error) bool) {
	c.loadRoots()
	var found vclock.Summary
	whole := c.salvage(&c.elements, damage, func(leaf vclock.Elements) {
		s := leaf.Summary()
		for t, n := range s.Counts {
			found.Counts[t] += n
		}
		found.Bytes, found.Living = found.Bytes+s.Bytes, found.Living^s.Living
		found.Deadlines.Join(s.Deadlines)
	})
	if c.salvage(&c.scores, damage, func(vclock.Elements) {}) && whole {
		return
	}
	c.summary = found
	if c.elements.hasEnds() {
		c.detachEnds(&c.elements)
	}
	c.shrink(&c.elements)
	c.shrink(&c.scores)
	c.matchIndex()
}

// salvage removes the references to damaged pages below p, and reports whether there were none.
func (c *Copy) salvage(p *page, damage func(error) bool, leaf func(vclock.Elements)) (whole bool) {
	if p.level == 0 {
		leaf(p.items)
		return true
	}
	whole = true
	for start := 0; start < len(p.items); {
		var child *page
		it := p.itemAt(start)
		err := Try(func() { child = c.child(p, it.value) })
		if err != nil && !damage(err) {
			abort(err)
		}
		if whole = err == nil && c.salvage(child, damage, leaf) && whole; err != nil || len(child.items) == 0 && !reference(it.value).isEnd() {
			p.splice(it.start, it.end, nil)
			continue
		}
		reference(it.value).set(child)
		start = it.end
	}
	if !whole {
		p.reweigh()
		c.touch(p)
	}
	return whole
}
