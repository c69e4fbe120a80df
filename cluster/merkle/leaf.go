package merkle

import (
	"cmp"
	"slices"
	"sort"

	"kvstore/cluster/ring"
	"kvstore/storage/key"
)

const (
	// LeafShift is the shift that maps a token to its leaf, which consists of the slot and 4 bits
	// of the hash. The engine keeps a sum for each leaf.
	LeafShift = key.TokenBits - leafBits
	leafBits  = 18
	// Leaves is the number of leaves: 16 per slot, with 38 keys each when a node has ten million.
	Leaves = 1 << leafBits
	// fanOut is the number of branches of a tree node. A partition of the default ring has 1024
	// leaves, which is two levels. A single partition with all leaves has four.
	fanOut = 32
)

// leafRange is the range of leaves from lo up to, but not including, hi.
type leafRange struct{ lo, hi uint32 }

// leavesOf returns the leaves of a partition.
func leavesOf(r *ring.Ring, p ring.Partition) leafRange {
	lo, hi := r.TokenRange(p)
	return leafRange{leafOf(lo), leafOf(hi)}
}

func leafOf(t ring.Token) uint32 { return uint32(t >> LeafShift) }

// parts returns the number of branches of a range, and of leaves in each. The number of leaves in a
// range is a power of two.
func (r leafRange) parts() (count, each uint32) {
	count = min(r.hi-r.lo, fanOut)
	return count, (r.hi - r.lo) / count
}

// tokens returns the tokens of a range.
func (r leafRange) tokens() span {
	return span{ring.Token(r.lo) << LeafShift, ring.Token(r.hi) << LeafShift}
}

// clip returns the parts of ranges that lie within r.
func (r leafRange) clip(ranges []leafRange) (parts []leafRange) {
	for _, o := range ranges {
		if part := (leafRange{max(o.lo, r.lo), min(o.hi, r.hi)}); part.lo < part.hi {
			parts = append(parts, part)
		}
	}
	return parts
}

// span is the range of tokens from lo up to, but not including, hi.
type span struct{ lo, hi ring.Token }

// bounds returns the range of engine keys of a span.
func (s span) bounds() (lower, upper []byte) {
	return key.AppendToken(nil, uint64(s.lo)), key.AppendToken(nil, uint64(s.hi))
}

// without returns the parts of spans that are in none of others.
func without(spans, others []span) (left []span) {
	others = union(others)
	for _, s := range spans {
		i := sort.Search(len(others), func(i int) bool { return others[i].hi > s.lo })
		for ; i < len(others) && others[i].lo < s.hi; i++ {
			if s.lo < others[i].lo {
				left = append(left, span{s.lo, others[i].lo})
			}
			s.lo = others[i].hi
		}
		if s.lo < s.hi {
			left = append(left, s)
		}
	}
	return left
}

// within returns the parts of spans that are in one of others.
func within(spans, others []span) []span { return without(spans, without(spans, others)) }

// boundsOf returns the ranges of engine keys of spans.
func boundsOf(spans []span) [][2][]byte {
	ranges := make([][2][]byte, len(spans))
	for i, s := range spans {
		ranges[i][0], ranges[i][1] = s.bounds()
	}
	return ranges
}

// union returns the tokens of spans in order, and each only once.
func union(spans []span) (all []span) {
	for _, s := range slices.SortedFunc(slices.Values(spans), func(a, b span) int { return cmp.Compare(a.lo, b.lo) }) {
		if n := len(all) - 1; n >= 0 && s.lo <= all[n].hi {
			all[n].hi = max(all[n].hi, s.hi)
		} else {
			all = append(all, s)
		}
	}
	return all
}

// spansOf returns a span for each token.
func spansOf(tokens []ring.Token) []span {
	spans := make([]span, len(tokens))
	for i, t := range tokens {
		spans[i] = span{t, t + 1}
	}
	return spans
}

// split divides a span into at most n equal parts; the last may be shorter.
func (s span) split(n int) []span {
	each := max((s.hi-s.lo+ring.Token(n)-1)/ring.Token(n), 1)
	var out []span
	for lo := s.lo; lo < s.hi; lo += each {
		out = append(out, span{lo, min(lo+each, s.hi)})
	}
	return out
}

// runs combines adjacent leaves to ranges. The leaves must be sorted.
func runs(leaves []uint32) (out []leafRange) {
	for _, l := range leaves {
		if n := len(out); n > 0 && out[n-1].hi == l {
			out[n-1].hi++
			continue
		}
		out = append(out, leafRange{l, l + 1})
	}
	return out
}

// joinAcrossEmpty joins sorted ranges of leaves that differ, across leaves that are empty here. Those
// leaves do not differ, so they are empty on both sides. With few keys most leaves are empty, and
// separate ranges would cost one request for each key or two.
func joinAcrossEmpty(ranges []leafRange, nothing func(leaf uint32) bool) (out []leafRange) {
	for _, r := range ranges {
		if n := len(out); n > 0 && (leafRange{out[n-1].hi, r.lo}).all(nothing) {
			out[n-1].hi = r.hi
			continue
		}
		out = append(out, r)
	}
	return out
}

// all reports whether holds returns true for every leaf of a range.
func (r leafRange) all(holds func(leaf uint32) bool) bool {
	for l := r.lo; l < r.hi; l++ {
		if !holds(l) {
			return false
		}
	}
	return true
}

// entry identifies a record in a list by its token and its sum.
type entry struct {
	token ring.Token
	sum   uint64
}

func (e entry) compare(f entry) int {
	return cmp.Or(cmp.Compare(e.token, f.token), cmp.Compare(e.sum, f.sum))
}

// diff returns the entries that only one of the lists has. It sorts both lists.
func diff(mine, theirs []entry) (onlyMine, onlyTheirs []entry) {
	slices.SortFunc(mine, entry.compare)
	slices.SortFunc(theirs, entry.compare)
	i, j := 0, 0
	for i < len(mine) || j < len(theirs) {
		order := 0
		switch {
		case i == len(mine):
			order = 1
		case j == len(theirs):
			order = -1
		default:
			order = mine[i].compare(theirs[j])
		}
		switch {
		case order < 0:
			onlyMine = append(onlyMine, mine[i])
			i++
		case order > 0:
			onlyTheirs = append(onlyTheirs, theirs[j])
			j++
		default:
			i++
			j++
		}
	}
	return onlyMine, onlyTheirs
}
