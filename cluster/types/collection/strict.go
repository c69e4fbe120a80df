package collection

import "kvstore/cluster/vclock"

// The elements of a strict collection do not merge. A replica takes them as its leader has them, and a
// removal leaves no tombstone.

// Replay applies the edits of a leader's part, or of several parts in their order. The head is that of the last one.
func (c *Copy) Replay(edits vclock.Elements) {
	c.load()
	c.eachInBulk(edits, func(key, object []byte) {
		if lives(object) && !c.isPruned(key, object) {
			c.store(key, object)
		} else if c.bulk.elements.mayHave(key) || c.find(&c.elements, key) != nil {
			c.store(key, nil)
		}
	})
}

// isPruned reports whether a context of the head has removed an element. A part has such an edit if one
// transaction has added the element and removed it.
func (c *Copy) isPruned(key, object []byte) bool {
	c.decode(&c.merged, object)
	c.object.Collection.Prune(key, &c.merged)
	return len(c.merged.Siblings) == 0
}

// Overwrite replaces all elements in some ranges by those that another replica has there.
func (c *Copy) Overwrite(ranges []Range, theirs vclock.Elements) {
	c.load()
	for _, r := range ranges {
		for next := r.From; ; {
			if next = c.revise(Range{next, r.To}, func(weight) bool { return true }, func(_ []byte, o *vclock.Object) { o.Reset() }); next == nil {
				break
			}
		}
	}
	c.eachInBulk(theirs, c.store)
}
