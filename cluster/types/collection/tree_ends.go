package collection

import "kvstore/cluster/vclock"

// A large list or stream keeps its first and last few items in the head, so that most pushes and pops store
// one record. Its root then has exactly three children:
//
//	front   a leaf in the head, which may be empty
//	middle  the root of an ordinary tree, in a record of its own
//	back    like front
//
// Reads see a tree like any other. Items move between an end and the middle in runs.
const (
	// The page numbers of the ends. No record has them.
	frontPage = 1<<40 - 2
	backPage  = frontPage + 1

	// endSize is the size above which an end moves to the middle. Every write stores both ends.
	endSize = 512
	// refillSize bounds the run that an empty end takes from the middle. It leaves room for pushes.
	refillSize = endSize * 3 / 4
)

// growsAtEnds reports whether the element with a key belongs to a type that has ends.
func growsAtEnds(key []byte) bool {
	return vclock.Type(key[0]) == vclock.TypeList || vclock.Type(key[0]) == vclock.TypeStream
}

// isEnd reports whether r refers to an end.
func (r reference) isEnd() bool { return len(r) == referenceSize && r.number() >= frontPage }

// hasEnds reports whether a root has ends.
func (p *page) hasEnds() bool { return p.level > 0 && reference(p.itemAt(0).value).isEnd() }

// setEnds gives the ends copies of items. They count as dirty, so touch never lists them.
func (g *pager) setEnds(front, back []byte) {
	for i, items := range [...][]byte{front, back} {
		end := &g.ends[i]
		end.setRoot(0, items)
		end.number, end.dirty = frontPage+uint64(i), true
	}
}

// attachEnds makes the present tree the middle between two empty ends.
func (g *pager) attachEnds(root *page) {
	middle := g.create(root.level, root.items)
	g.setEnds(nil, nil)
	var r [referenceSize]byte
	g.buf = g.buf[:0].Append(nil, reference(r[:]).set(&g.ends[0]))
	g.buf = g.buf.Append(g.outermost(middle, atStart).itemAt(0).key, reference(r[:]).set(middle))
	root.setRoot(middle.level+1, g.buf.Append(successor(g.lastKey(middle)), reference(r[:]).set(&g.ends[1])))
	root.weight = middle.weight
}

// detachEnds makes an ordinary tree of a root with ends, whose middle may be lost.
func (g *pager) detachEnds(root *page) {
	if r := reference(root.itemAt(root.itemAt(0).end).value); r.isEnd() {
		root.setRoot(0, nil)
	} else {
		g.promote(root, g.child(root, r))
	}
	g.spill(root, &g.ends[0], atStart)
	g.spill(root, &g.ends[1], atEnd)
}

// applyWithEnds is apply for a root with ends.
func (g *pager) applyWithEnds(root *page, ch *change) {
	it := ch.childIn(root)
	child := g.child(root, it.value)
	if reference(it.value).isEnd() {
		g.descend(child, ch)
	} else {
		g.apply(child, ch)
		root.level = child.level + 1
	}
	reference(it.value).set(child)
	root.exchange(ch.before, ch.after)
	switch {
	case child.number == frontPage && len(child.items) > endSize:
		g.moveRun(root, atStart)
	case child.number == backPage && len(child.items) > endSize:
		g.moveRun(root, atEnd)
	case child.number >= frontPage || child.level == 0:
	case len(g.ends[0].items) == 0 && vclock.InSection(ch.key, vclock.StreamTips): // every XADD writes its tip
		g.moveRun(root, atStart)
	case ch.value != nil:
	case len(g.ends[0].items) == 0 && ch.edge == atStart, len(g.ends[1].items) == 0 && ch.edge == atEnd:
		g.moveRun(root, ch.edge)
	}
	if root.level == 1 {
		g.detachEnds(root)
	}
}

// moveRun moves the items of an end to the middle, or some from the middle to an empty end.
func (g *pager) moveRun(root *page, side edge) {
	front := root.itemAt(0)
	center := root.itemAt(front.end)
	back := root.itemAt(center.end)
	outer, upper := front, center // the key of upper separates the end from the middle
	if side == atEnd {
		outer, upper = back, back
	}
	end, middle := g.child(root, outer.value), g.child(root, center.value)
	if len(end.items) > 0 {
		g.spill(middle, end, side)
	} else {
		g.refill(middle, end, side)
	}
	root.level = middle.level + 1
	reference(outer.value).set(end)
	reference(center.value).set(middle)
	if side == atStart {
		g.bound = append(g.bound[:0], g.outermost(middle, atStart).itemAt(0).key...)
	} else {
		g.bound = append(append(g.bound[:0], g.lastKey(middle)...), 0)
	}
	g.buf = g.buf[:0].Append(g.bound, upper.value)
	root.splice(upper.start, upper.end, g.buf)
}

// spill moves all items of an end to that side of a tree.
func (g *pager) spill(tree, end *page, side edge) {
	if len(end.items) > 0 {
		end.reweigh()
		g.apply(tree, &change{key: end.itemAt(0).key, value: end.items, run: len(end.items), after: end.weight, edge: side})
		end.setRoot(0, nil)
	}
}

// refill moves the outermost items of a tree to an empty end, as many as fit.
func (g *pager) refill(tree, end *page, side edge) {
	leaf := g.outermost(tree, side)
	var run vclock.Elements
	for it := range leaf.all {
		if side == atStart && it.end <= refillSize {
			run = leaf.items[:it.end]
		} else if side == atEnd && run == nil && len(leaf.items)-it.start <= refillSize {
			run = leaf.items[it.start:]
		}
	}
	if end.setRoot(0, run); run != nil {
		end.reweigh()
		g.apply(tree, &change{key: end.itemAt(0).key, run: len(run), before: end.weight})
	}
}
