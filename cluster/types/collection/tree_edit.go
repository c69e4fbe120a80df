package collection

import "bytes"

// change is the change of one item of a leaf, or of a run of items that begins with key. The caller
// sets the weights of a run, and the edge of a new one.
type change struct {
	key, value    []byte // a nil value deletes the item
	run           int    // the size of the run, or 0; value holds its items
	before, after weight
	size          int  // of the item that was replaced
	edge          edge // where the last changed page has got or lost an item

	// With many, the change stands for as many of a queue as one leaf takes. value is nil if the leaf has shrunk.
	many  *queue
	each  func(one *change, held []byte) // follows each of those; may be nil
	below []byte                         // the lowest key of the next leaf, or nil
}

// edge says whether a page has changed at one of its ends. Such a page is split at that end, so that
// pushes, rising scores and copies leave full pages behind.
type edge uint8

const (
	inside edge = iota
	atStart
	atEnd
)

// childIn returns the item of p below which the change begins.
func (ch *change) childIn(p *page) item {
	it := p.childFor(ch.key)
	if ch.many != nil && it.end < len(p.items) {
		ch.below = p.itemAt(it.end).key
	}
	return it
}

// apply makes a change in the tree below root.
func (g *pager) apply(root *page, ch *change) {
	g.descend(root, ch)
	if low, right := g.split(root, ch.edge); right != nil {
		left := g.create(root.level, root.items)
		var r [referenceSize]byte
		g.buf = g.buf[:0].Append(nil, reference(r[:]).set(left))
		root.setRoot(root.level+1, g.buf.Append(low, reference(r[:]).set(right)))
		root.reweigh()
	}
	if ch.value == nil {
		g.shrink(root)
	}
}

func (g *pager) descend(p *page, ch *change) {
	switch g.touch(p); {
	case p.level == 0 && ch.many != nil:
		g.changeMany(p, ch)
	case p.level == 0:
		g.changeLeaf(p, ch)
	default:
		it := ch.childIn(p)
		child := g.child(p, it.value)
		g.descend(child, ch)
		g.adopt(p, it, child, ch)
	}
	p.exchange(ch.before, ch.after)
}

func (g *pager) changeLeaf(p *page, ch *change) {
	old := p.seek(ch.key)
	start, end := old.start, old.end
	if ch.run > 0 {
		p.splice(start, start+ch.run-len(ch.value), ch.value)
		return
	}
	if end > start {
		ch.before, ch.size = weigh(ch.key, old.value), len(ch.key)+len(old.value)
	}
	switch {
	case (end > start) == (ch.value != nil):
	case start == 0:
		ch.edge = atStart
	case end == len(p.items):
		ch.edge = atEnd
	}
	if g.buf = g.buf[:0]; ch.value != nil {
		g.buf, ch.after = g.buf.Append(ch.key, ch.value), weigh(ch.key, ch.value)
	}
	p.splice(start, end, g.buf)
}

// adopt brings the item of a changed child up to date, and splits, joins or deletes the child.
func (g *pager) adopt(p *page, it item, child *page, ch *change) {
	low, right := g.split(child, ch.edge)
	reference(it.value).set(child)
	if ch.edge == atStart && it.start > 0 || ch.edge == atEnd && it.end < len(p.items) {
		ch.edge = inside
	}
	switch {
	case right != nil:
		var r [referenceSize]byte
		g.buf = g.buf[:0].Append(low, reference(r[:]).set(right))
		p.splice(it.end, it.end, g.buf)
	case len(child.items) == 0:
		g.free(child)
		p.splice(it.start, it.end, nil)
	case ch.value != nil || len(child.items) >= sparsePage:
	case it.start > 0: // a sweep ascends, so the child before has shrunk already
		before := p.itemAt(0)
		for before.end < it.start {
			before = p.itemAt(before.end)
		}
		g.join(p, before, g.child(p, before.value))
	case it.end < len(p.items):
		g.join(p, it, child)
	}
}

// split moves the upper items of a page that is too large to a new page, which it returns with its
// lowest key. It returns nil if the page stays whole.
func (g *pager) split(p *page, e edge) (low []byte, right *page) {
	if len(p.items) <= smallPage || len(p.items) <= p.limit() {
		return nil, nil
	}
	starts := make([]int, 0, 128)
	for it := range p.all {
		starts = append(starts, it.start)
	}
	least := 1 + min(int(p.level), 1) // items on each side: a tree of long keys must still branch
	if len(starts) < 2*least {
		return nil, nil
	}
	i, limit := least, p.limit()
	for i < len(starts)-least && (e == inside && starts[i] < len(p.items)/2 ||
		e == atStart && len(p.items)-starts[i] > limit || e == atEnd && starts[i+1] <= limit) {
		i++
	}
	right = g.create(p.level, p.items[starts[i]:])
	if low = right.itemAt(0).key; p.level == 0 {
		low = separator(p.itemAt(starts[i-1]).key, low)
	}
	p.splice(starts[i], len(p.items), nil)
	if isWasteful := cap(p.items) > len(p.items)*5/4; isWasteful && g.isFull() { // a long edit holds all its pages
		p.items = append(make([]byte, 0, len(p.items)+trailerSize), p.items...)
	}
	p.exchange(right.weight, weight{})
	return low, right
}

// separator returns the shortest prefix of b that sorts after a.
func separator(a, b []byte) []byte {
	n := 0
	for n < len(a) && a[n] == b[n] {
		n++
	}
	return b[:n+1]
}

// join moves the items of the next child into left, if there is room to spare.
func (g *pager) join(p *page, it item, left *page) {
	next := p.itemAt(it.end)
	right := g.child(p, next.value)
	if len(left.items)+len(right.items) > left.limit()*3/4 {
		return
	}
	key, value, rest := right.items.Cut()
	if right.level > 0 {
		key = next.key // the first child has also taken lower keys than its own
	}
	g.buf = append(g.buf[:0].Append(key, value), rest...)
	g.touch(left)
	left.splice(len(left.items), len(left.items), g.buf)
	left.add(right.weight)
	reference(it.value).set(left)
	p.splice(next.start, next.end, nil)
	g.free(right)
}

// shrink replaces a root by its only child. A leaf has to be half empty for that, so that a
// collection near the limit does not change its layout with every write.
func (g *pager) shrink(root *page) {
	for root.level > 0 {
		if len(root.items) == 0 {
			root.level = 0
			return
		}
		it := root.itemAt(0)
		if it.end < len(root.items) {
			return
		}
		child := g.child(root, it.value)
		if child.level == 0 && len(child.items) > pageSize/2 {
			return
		}
		g.promote(root, child)
	}
}

// promote replaces a root by one of its children.
func (g *pager) promote(root, child *page) {
	root.setRoot(child.level, child.items)
	root.weight = child.weight
	g.free(child)
}

// freeBelow deletes all pages below p.
func (g *pager) freeBelow(p *page) {
	if p.level == 0 {
		return
	}
	for it := range p.all {
		child := g.child(p, it.value)
		g.freeBelow(child)
		g.free(child)
	}
}

// successor returns the first key after key, in new memory.
func successor(key []byte) []byte { return append(bytes.Clone(key), 0) }
