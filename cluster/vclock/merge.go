package vclock

// Merge sets dst to the union of a and b. A sibling of one side is kept if the other side has it
// too, or has not seen it. A sibling that the other side has seen and does not have was replaced
// there. dst shares the values of a and b and must be neither of them.
//
// Merge is commutative, associative and idempotent. So replicas that have received the same
// objects, in any order and any number of times, are equal.
//
// Collections merge element by element. The result has the tree of a, which must be the local object
// if it is paged. The elements in the pages of b are not merged.
//
// If either object is strict, the result is the later one.
func Merge(dst, a, b *Object) {
	if a.Term|b.Term != 0 {
		if b.Follows(a) {
			a = b
		}
		dst.Set(a)
		return
	}
	if a.Collection.Used || b.Collection.Used {
		mergeCollections(dst, a, b)
		return
	}
	if dst.Collection.Used {
		dst.Collection.reset()
	}
	mergeSiblings(dst, a, b)
}

func mergeSiblings(dst, a, b *Object) {
	if dst == a || dst == b {
		panic("version: Merge into one of its sources")
	}
	dst.Strict = Strict{}
	dst.Context.Set(&a.Context)
	dst.Context.Join(&b.Context)
	dst.Siblings = dst.Siblings[:0]
	i, j := 0, 0
	for i < len(a.Siblings) || j < len(b.Siblings) {
		switch side := nextSide(a, b, i, j); {
		case side < 0:
			dst.keepUnseen(&a.Siblings[i], &b.Context)
			i++
		case side > 0:
			dst.keepUnseen(&b.Siblings[j], &a.Context)
			j++
		default:
			s := &a.Siblings[i]
			if s.comparePayload(&b.Siblings[j]) < 0 {
				s = &b.Siblings[j]
			}
			dst.Siblings = append(dst.Siblings, *s)
			dst.Newest().Outdated = a.Siblings[i].Outdated || b.Siblings[j].Outdated
			i++
			j++
		}
	}
	dst.markOutdated(a, b)
}

// nextSide returns the source of the next sibling in order: a negative number for a's i-th, a
// positive one for b's j-th, zero for both.
func nextSide(a, b *Object, i, j int) int {
	switch {
	case i == len(a.Siblings):
		return 1
	case j == len(b.Siblings):
		return -1
	}
	return a.Siblings[i].Dot.Compare(b.Siblings[j].Dot)
}

// keepUnseen appends a sibling that only one side has, unless other, the context of the other side,
// covers it.
func (o *Object) keepUnseen(s *Sibling, other *Context) {
	if !other.Covers(s.Dot) {
		o.Siblings = append(o.Siblings, *s)
	}
}
