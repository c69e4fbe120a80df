package collection

import (
	"bytes"
	"encoding/binary"

	"kvstore/cluster/vclock"
)

// The index is the second tree of a collection. Its keys are place 8 | name, and have no values. The place of
// a member of a sorted set is its score. That of a field with a deadline is firstDeadline plus the deadline.
const (
	placeSize = 8
	// firstDeadline is above the place of every score, so fields do not change the ranks of members.
	firstDeadline = 0xffff << 48
)

// placeOf returns the place of an element in the index. ok is false if it has none.
func (c *Copy) placeOf(key, object []byte) (place uint64, ok bool) {
	switch vclock.Type(key[0]) {
	case vclock.TypeSortedSet:
		if lives(object) {
			return sortable(c.scoreOf(object)), true
		}
	case vclock.TypeHash:
		if deadline := vclock.FieldDeadline(object); deadline != 0 {
			return firstDeadline | uint64(deadline), true
		}
	}
	return 0, false
}

// indexKey returns a key of the index, which is valid until the next call.
func (c *Copy) indexKey(place uint64, name []byte) []byte {
	c.scoreKey = append(binary.BigEndian.AppendUint64(c.scoreKey[:0], place), name...)
	return c.scoreKey
}

// indexer changes an item of the index. The value is empty, or nil to delete the item.
type indexer func(key, value []byte)

func (c *Copy) changeIndex(key, value []byte) { c.apply(&c.scores, &change{key: key, value: value}) }

// index enters an element into the index with an empty value, or deletes it there with nil.
func (c *Copy) index(key, object, value []byte, to indexer) {
	if place, ok := c.placeOf(key, object); ok {
		to(c.indexKey(place, nameOf(key)), value)
	}
}

// mayChangeIndex reports whether storing an element needs reindex.
func (c *Copy) mayChangeIndex(key, object []byte) bool {
	if vclock.Type(key[0]) == vclock.TypeHash {
		return c.summary.Deadlines.Count > 0 || vclock.FieldDeadline(object) != 0
	}
	return vclock.Type(key[0]) == vclock.TypeSortedSet && c.indexed
}

// reindex keeps the index and the deadlines up to date while an element changes from held to object.
func (c *Copy) reindex(key, held, object []byte, to indexer) {
	if vclock.Type(key[0]) == vclock.TypeHash {
		before, after := vclock.FieldDeadline(held), vclock.FieldDeadline(object)
		if c.noteDeadline(before, after); !c.indexed || before == after {
			return
		}
	}
	c.index(key, held, nil, to)
	c.index(key, object, []byte{}, to)
}

// eachIndexed visits all living elements of the types of which some have a place.
func (c *Copy) eachIndexed(visit func(key, object []byte) bool) {
	walkAll := func(t vclock.Type) {
		c.walkFrom(&c.elements, c.countBefore(t), walk{left: c.summary.Counts[t]}, visit)
	}
	if c.summary.Counts[vclock.TypeSortedSet] > 0 {
		walkAll(vclock.TypeSortedSet)
	}
	if c.summary.Deadlines.Count > 0 {
		walkAll(vclock.TypeHash)
	}
}

// buildIndex builds the index of a collection that was small when it was opened.
func (c *Copy) buildIndex() {
	if c.indexed {
		return
	}
	if n := c.summary.Counts[vclock.TypeSortedSet]; n > fewEdits {
		c.bulk.scores.grow(n, c.summary.Bytes)
	}
	c.eachIndexed(func(key, object []byte) bool {
		if c.index(key, object, []byte{}, c.bulk.scores.add); c.bulk.scores.isFull() {
			c.indexQueued()
		}
		return true
	})
	c.indexQueued()
	c.indexed = true
}

// matchIndex makes the index agree with the elements after either has lost pages.
func (c *Copy) matchIndex() {
	var stray [][]byte
	c.search(&c.scores, nil, nil, func(key, _ []byte) bool {
		held := binary.BigEndian.Uint64(key)
		if c.kind = vclock.TypeSortedSet; held >= firstDeadline {
			c.kind = vclock.TypeHash
		}
		if place, ok := c.placeOf(c.lookUp(key[placeSize:])); !ok || place != held {
			stray = append(stray, bytes.Clone(key))
		}
		return true
	})
	for _, key := range stray {
		c.changeIndex(key, nil)
	}
	if c.scores.living == c.summary.Counts[vclock.TypeSortedSet]+c.summary.Deadlines.Count {
		return
	}
	c.eachIndexed(func(key, object []byte) bool {
		if place, ok := c.placeOf(key, object); ok && c.find(&c.scores, c.indexKey(place, nameOf(key))) == nil {
			c.index(key, object, []byte{}, c.changeIndex)
		}
		return true
	})
}
