package collection

import (
	"cmp"
	"iter"
	"slices"

	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

// Element is an element as commands see it. Its slices are valid until the command ends.
type Element struct {
	Name     []byte        // a field or member
	Value    []byte        // of a field or a list's item
	Score    float64       // in a sorted set
	Deadline int64         // of a field in Unix milliseconds, or 0
	Written  hlc.Timestamp // of its last write; 0 in a sorted set
}

// Len returns the number of elements.
func (c *Copy) Len() int {
	if c.fresh {
		return 0
	}
	return c.summary.Counts[c.kind] - c.hidden()
}

// Bytes returns the size of the elements with their versions.
func (c *Copy) Bytes() int {
	if c.fresh {
		return 0
	}
	return c.summary.Bytes
}

// Large reports whether the collection takes more than one record.
func (c *Copy) Large() bool { return !c.fresh && c.elements.level > 0 }

// At returns the element with an index, which must exist. A list is in its own order, and a sorted
// set in that of scores and names. Other collections are in the order of the hashes of their names.
func (c *Copy) At(i int) (found Element) {
	c.each(i, walk{left: 1}, func(e Element) bool {
		found = Element{c.keep(e.Name), c.keep(e.Value), e.Score, e.Deadline, e.Written}
		return false
	})
	return found
}

// Range iterates over n elements from an index on, as far as they exist. With reverse it begins
// with the last of them. The loop must not edit the collection. The order is that of At, except for a
// hash of a few fields: programs expect those in the order in which they set them.
func (c *Copy) Range(from, n int, reverse bool) iter.Seq[Element] {
	return func(yield func(Element) bool) {
		c.eachInOrder(from, walk{left: n, reverse: reverse, lend: true}, yield)
	}
}

// Pass is Range for a loop that keeps no slices and does not use the copy. It allocates nothing for further pages.
// If the Payer would refuse the whole range, the attempt ends after the first few pages.
func (c *Copy) Pass(from, n int, reverse bool) iter.Seq[Element] {
	return func(yield func(Element) bool) { c.eachInOrder(from, c.passing(n, reverse), yield) }
}

func (c *Copy) eachInOrder(from int, w walk, yield func(Element) bool) {
	isOrdered := c.kind == vclock.TypeHash && c.Len() <= orderedFields && c.Bytes() <= orderedBytes
	if w.left = min(w.left, c.Len()-from); isOrdered && w.left > 0 {
		c.eachAsWritten(from, w, yield)
	} else {
		c.each(from, w, yield)
	}
}

// A hash up to these sizes is sorted for each walk.
const (
	orderedFields = 128
	orderedBytes  = 128 << 10
)

func (c *Copy) each(from int, w walk, yield func(Element) bool) {
	switch w.left = min(w.left, c.Len()-from); {
	case w.left <= 0:
	case c.kind == vclock.TypeSortedSet:
		c.buildIndex()
		c.walkFrom(&c.scores, from, w, func(key, _ []byte) bool { return yield(scored(key)) })
	case c.hidden() > 0:
		c.eachShown(from, w, yield)
	default:
		c.walkFrom(&c.elements, c.countBefore(c.kind)+from, w, func(key, object []byte) bool { return yield(c.element(key, object)) })
	}
}

func (c *Copy) walkFrom(root *page, from int, w walk, visit func(key, value []byte) bool) {
	if w.skip = from; w.reverse {
		w.skip = root.living - from - w.left
	}
	c.walk(root, &w, visit)
}

// eachAsWritten is each in the order in which the fields were last written.
func (c *Copy) eachAsWritten(from int, w walk, yield func(Element) bool) {
	all := make([]Element, 0, 16)
	c.each(0, walk{left: c.Len(), lend: w.lend}, func(e Element) bool {
		all = append(all, e)
		return true
	})
	slices.SortStableFunc(all, func(a, b Element) int { return cmp.Compare(a.Written, b.Written) })
	if all = all[from : from+w.left]; w.reverse {
		slices.Reverse(all)
	}
	for _, e := range all {
		if !yield(e) {
			return
		}
	}
}

// RemoveRange removes n elements from an index on, as far as they exist.
func (c *Copy) RemoveRange(from, n int) {
	n = min(n, c.Len()-from)
	if c.kind == vclock.TypeList {
		c.removeItems(from, n)
		return
	}
	for range n {
		c.Remove(c.At(from).Name)
	}
}

// element returns a living element as commands see it.
func (c *Copy) element(key, object []byte) (e Element) {
	switch vclock.Type(key[0]) {
	case vclock.TypeSortedSet:
		return Element{Name: nameOf(key), Score: c.scoreOf(object)}
	case vclock.TypeChunks:
		return Element{Name: key[1:], Value: c.chunk(object)}
	case vclock.TypeHash, vclock.TypeSet:
		e.Name = nameOf(key)
	}
	if dot, value, plain := vclock.PeekString(object); plain {
		e.Value, e.Written = value, dot.Time
		return e
	}
	o := c.values(object)
	var digits [len("-9223372036854775808")]byte
	v := o.Value(0, c.keep(digits[:]))
	e.Value, e.Deadline, e.Written = v.Data, v.Deadline, o.Newest().Time
	return e
}

// values decodes a living element without its tombstones. The result is valid until the next call.
func (c *Copy) values(object []byte) *vclock.Object {
	o := &c.other
	c.decode(o, object)
	o.DropTombstones()
	return o
}
