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

// index enters an element into the index with an empty value, or deletes it there with nil.
func (c *Copy) index(key, object, value []byte) {
	if place, ok := c.placeOf(key, object); ok {
		c.apply(&c.scores, &change{key: c.indexKey(place, nameOf(key)), value: value})
	}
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
	if !c.indexed {
		c.eachIndexed(func(key, object []byte) bool {
			c.index(key, object, []byte{})
			return true
		})
	}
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
		c.apply(&c.scores, &change{key: key})
	}
	if c.scores.living == c.summary.Counts[vclock.TypeSortedSet]+c.summary.Deadlines.Count {
		return
	}
	c.eachIndexed(func(key, object []byte) bool {
		if place, ok := c.placeOf(key, object); ok && c.find(&c.scores, c.indexKey(place, nameOf(key))) == nil {
			c.index(key, object, []byte{})
		}
		return true
	})
}
