package collection

import (
	"bytes"
	"iter"
	"slices"

	"kvstore/cluster/vclock"
)

// Keyed is an element of a type that makes its own keys. Its slices are valid until the command ends.
type Keyed struct {
	Key     []byte
	Value   []byte
	Dot     vclock.Dot       // of the value, or of the removal
	Removed bool             // the element is a tombstone
	Older   []vclock.Sibling // concurrent values, which are rare
}

func (c *Copy) keyed(key, object []byte) Keyed {
	if dot, value, plain := vclock.PeekString(object); plain {
		return Keyed{Key: key, Value: value, Dot: dot}
	}
	if oldest, removed := vclock.Ages(object); oldest == 0 {
		return Keyed{Key: key, Dot: vclock.Dot{Time: removed}, Removed: true}
	}
	o := c.values(object)
	return Keyed{Key: key, Value: o.Newest().Value, Dot: o.Newest().Dot, Older: append([]vclock.Sibling(nil), o.Siblings[:len(o.Siblings)-1]...)}
}

// RankOfKey returns the number of elements with lower keys. The key begins with the selected type.
func (c *Copy) RankOfKey(key []byte) int {
	if c.fresh {
		return 0
	}
	return c.rank(&c.elements, key) - c.countBefore(c.kind)
}

// rank is the field living of before, which takes no digests.
func (g *pager) rank(p *page, key []byte) (n int) {
	for {
		at := p.seek(key)
		if p.level > 0 {
			at = p.childFor(key)
		}
		for rest := p.items[:at.start]; len(rest) > 0; {
			var value []byte
			_, value, rest = rest.Cut()
			n += p.livingIn(value)
		}
		if p.level == 0 {
			return n
		}
		p = g.child(p, at.value)
	}
}

// ByKey is Range in the order of the keys.
func (c *Copy) ByKey(from, n int, reverse bool) iter.Seq[Keyed] {
	return func(yield func(Keyed) bool) { c.eachKeyed(from, walk{left: n, reverse: reverse, lend: true}, yield) }
}

// PassByKey is Pass in the order of the keys.
func (c *Copy) PassByKey(from, n int, reverse bool) iter.Seq[Keyed] {
	return func(yield func(Keyed) bool) { c.eachKeyed(from, c.passing(n, reverse), yield) }
}

// Peek is ByKey for a loop that keeps no slices. It spares the next edit a copy of the page.
func (c *Copy) Peek(from, n int) iter.Seq[Keyed] {
	return func(yield func(Keyed) bool) { c.eachKeyed(from, walk{left: n}, yield) }
}

func (c *Copy) eachKeyed(from int, w walk, yield func(Keyed) bool) {
	if w.left = min(w.left, c.Len()-from); w.left > 0 {
		c.walkFrom(&c.elements, c.countBefore(c.kind)+from, w, func(key, object []byte) bool { return yield(c.keyed(key, object)) })
	}
}

// Search calls visit with the elements from a key on whose keys have a prefix, until it returns false. It
// includes tombstones, so the prefix should match few elements.
func (c *Copy) Search(from, prefix []byte, visit func(Keyed) bool) {
	if c.fresh {
		return
	}
	c.search(&c.elements, from, nil, func(key, object []byte) bool {
		return bytes.HasPrefix(key, prefix) && visit(c.keyed(c.keep(key), c.keep(object)))
	})
}

// Find returns the element with a key, and whether it exists.
func (c *Copy) Find(key []byte) (Keyed, bool) {
	if c.fresh {
		return Keyed{}, false
	}
	if object := c.find(&c.elements, key); lives(object) {
		return c.keyed(key, c.keep(object)), true
	}
	return Keyed{}, false
}

// NewDot returns a dot that is later than all that the key has seen.
func (c *Copy) NewDot() vclock.Dot { return c.nextDot() }

// Write replaces all values of the element with a key.
func (c *Copy) Write(key, value []byte) {
	c.beginEdit()
	c.write(key, c.find(&c.elements, key), c.nextDot(), vclock.Sibling{Kind: vclock.String, Value: value})
}

// Delete removes the element with a key, if it exists.
func (c *Copy) Delete(key []byte) {
	if c.fresh {
		return
	}
	if held := c.find(&c.elements, key); lives(held) {
		c.remove(key, held)
	}
}

// Scratch returns empty memory for a key and a short value. It is valid until the next call.
func (c *Copy) Scratch() []byte {
	c.key = slices.Grow(c.key[:0], 256)
	return c.key
}
