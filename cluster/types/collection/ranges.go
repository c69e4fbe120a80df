package collection

import (
	"bytes"

	"kvstore/cluster/vclock"
)

// Range is the elements with keys from From up to, but not including, To. An empty To is no bound,
// so the zero Range is the whole collection.
type Range struct{ From, To []byte }

// reaches reports whether the range ends after key.
func (r Range) reaches(key []byte) bool { return len(r.To) == 0 || bytes.Compare(key, r.To) < 0 }

// Digest returns the digest of the elements in a range, which is 0 if there are none.
func (c *Copy) Digest(r Range) uint64 {
	c.load()
	digest := c.elements.digest
	if len(r.To) > 0 {
		digest = c.before(&c.elements, r.To).digest
	}
	if len(r.From) > 0 {
		digest ^= c.before(&c.elements, r.From).digest
	}
	return digest
}

// leastPieces is the number of pieces below which Split goes one level deeper.
const leastPieces = 16

// Split divides a range along the pages of one level. Leaves says that no finer division exists. The
// room behind a list is a piece of its own, so that pushes do not prolong the reading of the others.
func (c *Copy) Split(r Range) (pieces []Range, leaves bool) {
	c.load()
	pieces = []Range{r}
	level := c.elements.level
	for ; level > 0 && len(pieces) < leastPieces; level-- {
		pieces = c.cut(append(pieces[:0], r), &c.elements, level)
	}
	if len(r.From)+len(r.To) == 0 && c.summary.Counts[vclock.TypeList]+c.summary.Counts[vclock.TypeStream] > 0 {
		end := successor(c.lastKey(&c.elements))
		pieces[len(pieces)-1].To = end
		pieces = append(pieces, Range{From: end})
	}
	return pieces, level == 0
}

// cut cuts the last piece at the keys in p and in the pages below it, down to a level.
func (c *Copy) cut(pieces []Range, p *page, level byte) []Range {
	first := p.childFor(pieces[0].From).start
	for it := range p.all {
		if last := &pieces[len(pieces)-1]; it.start > first {
			if !last.reaches(it.key) {
				break
			}
			next := Range{c.keep(it.key), last.To}
			last.To = next.From
			pieces = append(pieces, next)
		}
		if it.start >= first && p.level > level && !reference(it.value).isEnd() {
			pieces = c.cut(pieces, c.child(p, it.value), level)
		}
	}
	return pieces
}

// PartSize is the size at which Read ends a part. The receiver merges it under the key's lock, in
// about a millisecond.
const PartSize = 32 << 10

// AppendWhole is AppendPart with all elements of a large collection. It gives up when they exceed a size.
func (c *Copy) AppendWhole(dst []byte, limit int) (_ []byte, isWhole bool) {
	c.load()
	part := vclock.Elements(c.object.AppendPart(dst, nil))
	isWhole = c.search(&c.elements, nil, nil, func(key, object []byte) bool {
		if len(part)+len(object) > limit {
			return false
		}
		part = part.Append(key, object)
		return true
	})
	return part, isWhole
}

// Read returns a part with the elements of ascending ranges, removed ones included. Next is the key
// of the first element that had no room, or nil.
func (c *Copy) Read(ranges []Range) (part, next []byte) {
	c.load()
	var some vclock.Elements
	for i := 0; i < len(ranges) && next == nil; i++ {
		c.search(&c.elements, ranges[i].From, nil, func(key, object []byte) bool {
			switch {
			case !ranges[i].reaches(key):
				return false
			case len(some) >= PartSize:
				next = bytes.Clone(key)
				return false
			}
			some = some.Append(key, object)
			return true
		})
	}
	if !c.object.Collection.Used {
		return c.object.Append(nil), nil
	}
	return c.object.AppendPart(nil, some), next
}
