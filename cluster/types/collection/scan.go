package collection

import (
	"encoding/binary"
	"math"
)

// Elements are in the order of their hashes, of 32 bits. A cursor is a place in that order, in one of two forms.
//
// A short cursor fits the int of Java. It names the beginning of a group of hashes:
//
//	the first bits of the hash (20) ‖ shortMark (11)
//
// A plain cursor is the hash of the next element. Release 0.4.0 knows only these, so it takes a short cursor for an
// earlier place, and repeats elements. A scan that has had a plain cursor keeps to that form. Otherwise it would fall
// back each time, and never end.
//
// A plain cursor of that release can have the mark by chance. So a number is short only if no element has it as its hash.
const (
	groupBits = 12
	markBits  = 11
	shortMark = 0x2d5
)

func hasMark(cursor uint32) bool {
	return cursor <= math.MaxInt32 && cursor&(1<<markBits-1) == shortMark
}

// Scan calls fn with about count fields or members from a cursor on, and returns the next cursor.
// The first and the last cursor are 0. A scan returns each element once that exists all the time.
func (c *Copy) Scan(cursor uint64, count int, fn func(Element)) (next uint64) {
	if c.Len() == 0 || cursor > math.MaxUint32 {
		return 0
	}
	from := uint32(cursor)
	if from != 0 && (!hasMark(from) || c.hasHash(from)) {
		return uint64(c.scanPage(from, count, fn, func(last, hash uint32) bool { return hash != last && !hasMark(hash) }))
	}
	beginsGroup := func(last, hash uint32) bool { return hash>>groupBits != last>>groupBits }
	for from = from >> markBits << groupBits; ; count = 1 {
		if from = c.scanPage(from, count, fn, beginsGroup); from == 0 {
			return 0
		}
		if short := from>>groupBits<<markBits | shortMark; !c.hasHash(short) {
			return uint64(short)
		}
	}
}

// scanPage calls fn with count elements from a hash on, and with more until the page may end before an element.
// It returns the hash of that element, or 0 after the last one.
func (c *Copy) scanPage(from uint32, count int, fn func(Element), mayEnd func(last, hash uint32) bool) (next uint32) {
	last := from
	c.walkHashes(from, func(hash uint32, key, object []byte) bool {
		if count <= 0 && mayEnd(last, hash) {
			next = hash
			return false
		}
		if count, last = count-1, hash; !c.hasExpired(object) {
			fn(c.element(key, object))
		}
		return true
	})
	return next
}

// hasHash reports whether an element has a hash.
func (c *Copy) hasHash(wanted uint32) (found bool) {
	c.walkHashes(wanted, func(hash uint32, _, _ []byte) bool {
		found = hash == wanted
		return false
	})
	return found
}

// walkHashes visits the elements from a hash on, until visit returns false.
func (c *Copy) walkHashes(from uint32, visit func(hash uint32, key, object []byte) bool) {
	c.key = binary.BigEndian.AppendUint32(append(c.key[:0], byte(c.kind)), from)
	w := walk{skip: c.before(&c.elements, c.key).living, lend: true}
	if w.left = c.countBefore(c.kind+1) - w.skip; w.left > 0 {
		c.walk(&c.elements, &w, func(key, object []byte) bool { return visit(binary.BigEndian.Uint32(key[1:]), key, object) })
	}
}
