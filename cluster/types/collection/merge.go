package collection

import (
	"bytes"

	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

// Merge merges elements of another replica, whose head the object must cover. Values from at or
// before outdated are ignored unless this copy knows them: all replicas have held such a value, so
// it was removed since, and its tombstone may be collected.
func (c *Copy) Merge(theirs vclock.Elements, outdated hlc.Timestamp) {
	c.load()
	var mine vclock.Elements // a small collection arrives whole, and most of it is known
	if c.elements.level == 0 && len(theirs) > 0 && len(c.elements.items) <= pageSize {
		mine = c.keep(c.elements.items)
	}
	c.eachInBulk(theirs, func(key, object []byte) {
		var known []byte
		if known, mine = mine.Seek(key); bytes.Equal(known, object) {
			return
		}
		held := c.find(&c.elements, key)
		c.decode(&c.one, held)
		if err := c.other.Decode(object); err != nil {
			abort(err)
		}
		if c.other.ForgetOld(outdated, c.one.Context.Covers); len(c.other.Siblings) > 0 {
			vclock.Merge(&c.merged, &c.one, &c.other)
			c.replace(key, held, &c.merged)
		}
	})
}

// replace stores what is left of an element after pruning, if that differs from held.
func (c *Copy) replace(key, held []byte, o *vclock.Object) {
	c.object.Collection.Prune(key, o)
	o.Prune(&vclock.Context{Floor: c.env.Flushed})
	c.enc = o.Append(c.enc[:0])
	object := c.enc
	if len(o.Siblings) == 0 || c.collectable(object) {
		object = nil
	}
	if !bytes.Equal(object, held) {
		c.store(key, object)
	}
}

// reviseBatch is the number of elements that one call of revise visits: about a millisecond of work.
const reviseBatch = 512

// revise lets edit change the elements of a range whose weight matches, and prunes them. It returns
// the key from which to continue, or nil at the end.
func (c *Copy) revise(r Range, matches func(weight) bool, edit func(key []byte, o *vclock.Object)) (next []byte) {
	if !matches(c.elements.weight) {
		return nil
	}
	keys := make([][]byte, 0, 4)
	c.search(&c.elements, r.From, matches, func(key, _ []byte) bool {
		if !r.reaches(key) {
			return false
		}
		if keys = append(keys, c.keep(key)); len(keys) == reviseBatch {
			next = successor(key)
		}
		return next == nil
	})
	c.bulk.isOpen = true
	for _, key := range keys {
		held := c.find(&c.elements, key)
		if c.decode(&c.merged, held); edit != nil {
			edit(key, &c.merged)
		}
		c.replace(key, held, &c.merged)
	}
	c.EndBulk()
	return next
}

func hasValueUpTo(t hlc.Timestamp) func(weight) bool {
	return func(w weight) bool { return w.oldest != 0 && w.oldest <= t }
}

// prune removes the values that the cleared context covers.
func (c *Copy) prune() {
	matches := hasValueUpTo(c.object.Collection.Cleared.Newest())
	for next := []byte{}; next != nil; {
		next = c.revise(Range{From: next}, matches, nil)
	}
}

// Collect deletes some of the tombstones that the horizon has passed, from a key on. It returns the
// key from which to continue, or nil at the end.
func (c *Copy) Collect(from []byte) (next []byte) {
	c.load()
	second := vclock.Second(c.env.Collected)
	return c.revise(Range{From: from}, func(w weight) bool { return w.removed != 0 && w.removed <= second }, nil)
}

// Yield forgets some of the values in a range that are from at or before upTo and that theirs, all
// elements of a trusted replica in that range, does not have. It returns the key from which to
// continue, or nil at the end.
func (c *Copy) Yield(r Range, theirs vclock.Elements, upTo hlc.Timestamp) (next []byte) {
	c.load()
	matches := func(w weight) bool {
		return w.oldest != 0 && w.oldest <= upTo || w.removed != 0 && w.removed <= vclock.Second(upTo)
	}
	return c.revise(r, matches, func(key []byte, o *vclock.Object) {
		var object []byte
		object, theirs = theirs.Seek(key)
		c.decode(&c.other, object)
		o.Yield(&c.other, upTo)
	})
}
