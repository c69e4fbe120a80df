package collection

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"

	"kvstore/cluster/vclock"
	"kvstore/storage/budget"
	"kvstore/storage/pieces"
)

// An edit passes a page of each level. Between BeginBulk and EndBulk edits wait in a queue instead. They enter the tree
// in the order of their keys, and all edits of a leaf share one descent.

const (
	// fewEdits are made one by one, so that a small write needs no queue.
	fewEdits = 16
	// maxQueued bounds the bytes of a queue, and so the time for which it is sorted. Edits that come in order gain
	// nothing from more than maxInOrder.
	maxQueued, maxInOrder = 8 << 20, 32 << 10
	// pastEnds is the size of a queue from which its items do not pass through the ends of a list.
	pastEnds = 8 * pageSize
)

// bulk is the state of a copy between BeginBulk and EndBulk.
type bulk struct {
	isOpen           bool
	direct           int // edits that were made one by one
	elements, scores queue
}

// reset drops what an abort has left.
func (b *bulk) reset() {
	b.isOpen, b.direct = false, 0
	b.elements.reset()
	b.scores.reset()
}

// queues reports whether the next edit has to wait in a queue.
func (b *bulk) queues() bool {
	if b.isOpen && b.direct < fewEdits {
		b.direct++
		return false
	}
	return b.isOpen
}

// BeginBulk speeds up many edits, and counts as one. Until EndBulk, reads may miss them, so the caller must not read
// what it has edited. Of two edits of one element the later one holds.
func (c *Copy) BeginBulk() {
	c.beginEdit()
	c.bulk.isOpen = true
}

// Grow makes room for adding n elements, whose names and values have so many bytes.
func (c *Copy) Grow(n, bytes int) {
	const perElement = 32 // about its frame, the rest of its key, and its version
	if size := min(bytes+n*perElement, MaxEdit); size > budget.Large {
		c.Pay(size) // the reservation may sleep
		Require(budget.Reserve(size))
		c.log, c.edits = pieces.Grow(c.log, size), slices.Grow(c.edits, n)
	}
}

// EndBulk stores the edits since BeginBulk, if that was called.
func (c *Copy) EndBulk() {
	if c.bulk.direct == fewEdits {
		c.storeQueued()
		c.indexQueued()
	}
	c.bulk.isOpen, c.bulk.direct = false, 0
}

// eachInBulk calls edit for elements that are no part of a page.
func (c *Copy) eachInBulk(elements vclock.Elements, edit func(key, object []byte)) {
	for c.bulk.isOpen = true; len(elements) > 0; {
		var key, object []byte
		key, object, elements = elements.Cut()
		edit(key, object)
	}
	c.EndBulk()
}

// storeQueued empties the queue of the elements.
func (c *Copy) storeQueued() {
	q, root := &c.bulk.elements, &c.elements
	isMany := len(q.items) >= pastEnds
	if isMany && root.hasEnds() {
		c.detachEnds(root)
	}
	for q.sort(); q.more(); c.pay(0) {
		if ch := (change{key: q.key(), many: q, each: c.noteStored}); isMany {
			c.apply(root, &ch)
		} else {
			c.applyToElements(&ch)
		}
		if c.bulk.scores.isFull() {
			c.indexQueued()
		}
	}
}

// noteStored follows the change of one element of a queue. It leaves the trees alone.
func (c *Copy) noteStored(one *change, held []byte) {
	if c.mayChangeIndex(one.key, one.value) {
		c.reindex(one.key, held, one.value, c.bulk.scores.add)
	}
	c.count(one)
}

// indexQueued empties the queue of the index.
func (c *Copy) indexQueued() {
	q := &c.bulk.scores
	for q.sort(); q.more(); c.pay(0) {
		c.apply(&c.scores, &change{key: q.key(), many: q})
	}
}

// queue has changes of the items of one tree.
type queue struct {
	items   vclock.Elements
	order   []queued
	next    int    // in order, while the changes are made
	isMixed bool   // the keys do not ascend
	one     change // memory for change.each
}

type queued struct {
	prefix  uint64 // of the key; it decides most comparisons
	start   uint32 // in items
	deletes bool
}

// add adds a change. A nil value deletes the item.
func (q *queue) add(key, value []byte) {
	var padded [8]byte
	copy(padded[:], key)
	e := queued{binary.BigEndian.Uint64(padded[:]), uint32(len(q.items)), value == nil}
	q.items = q.items.Append(key, value)
	if n := len(q.order); n > 0 && !q.isMixed {
		q.isMixed = q.compareKeys(q.order[n-1], e) >= 0
	}
	q.order = append(q.order, e)
}

// grow makes room for n changes of about so many bytes in all.
func (q *queue) grow(n, bytes int) {
	if bytes > maxQueued {
		n, bytes = n/(bytes/maxQueued), maxQueued+pageSize
	}
	q.items, q.order = pieces.Grow(q.items, bytes), slices.Grow(q.order, n)
}

// mayHave reports false if the queue certainly has no change of a key.
func (q *queue) mayHave(key []byte) bool {
	if q.isMixed || len(q.order) == 0 {
		return q.isMixed
	}
	last, _ := q.at(q.order[len(q.order)-1])
	return bytes.Compare(key, last) <= 0
}

func (q *queue) isFull() bool {
	return len(q.items) >= maxQueued || len(q.items) >= maxInOrder && !q.isMixed
}

func (q *queue) reset() { *q = queue{items: q.items[:0], order: q.order[:0]} }

func (q *queue) at(e queued) (key, value []byte) {
	if key, value, _ = q.items[e.start:].Cut(); e.deletes {
		return key, nil
	}
	return key, value
}

func (q *queue) compareKeys(a, b queued) int {
	if a.prefix != b.prefix {
		return cmp.Compare(a.prefix, b.prefix)
	}
	x, _ := q.at(a)
	y, _ := q.at(b)
	return bytes.Compare(x, y)
}

// sort orders the changes by their keys, and keeps the last one of each key.
func (q *queue) sort() {
	if !q.isMixed {
		return
	}
	slices.SortFunc(q.order, func(a, b queued) int {
		if order := q.compareKeys(a, b); order != 0 {
			return order
		}
		return cmp.Compare(b.start, a.start)
	})
	q.order = slices.CompactFunc(q.order, func(a, b queued) bool { return q.compareKeys(a, b) == 0 })
}

// more reports whether changes are left. After the last one it resets the queue.
func (q *queue) more() bool {
	if q.next == len(q.order) {
		q.reset()
	}
	return len(q.order) > 0
}

// key returns the key of the next change.
func (q *queue) key() []byte {
	key, _ := q.at(q.order[q.next])
	return key
}

// changeMany is changeLeaf for the next changes of a queue, until one belongs to another leaf or this one is full.
func (g *pager) changeMany(p *page, ch *change) {
	q, one, limit := ch.many, &ch.many.one, p.limit()
	if p.number >= frontPage {
		limit = endSize
	}
	out, rest := g.buf[:0], p.items
	for isFull := false; !isFull && q.next < len(q.order); isFull = len(out)+len(rest) > limit {
		key, value := q.at(q.order[q.next])
		if ch.below != nil && bytes.Compare(key, ch.below) >= 0 {
			break
		}
		held, from := rest.Seek(key)
		out, rest = append(out, rest[:len(rest)-len(from)]...), from
		if *one = (change{key: key, value: value}); held != nil {
			one.before, one.size = weigh(key, held), len(key)+len(held)
			_, _, rest = rest.Cut()
		}
		if value != nil {
			out, one.after = out.Append(key, value), weigh(key, value)
		}
		ch.before.add(one.before)
		ch.after.add(one.after)
		if q.next++; ch.each != nil {
			ch.each(one, held)
		}
	}
	if g.buf = append(out, rest...); len(g.buf) >= len(p.items) {
		if ch.value = g.buf; len(rest) == 0 {
			ch.edge = atEnd
		}
	}
	p.splice(0, len(p.items), g.buf)
}
