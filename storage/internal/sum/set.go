package sum

import (
	"encoding/binary"
	"slices"
)

// Range is the leaves from Lo up to and excluding Hi.
type Range struct{ Lo, Hi uint32 }

// Set is a set of leaves: ascending ranges that are not empty and do not touch. It usually holds
// all leaves or none. Its methods return a new Set and never modify the receiver, so copies are
// independent.
type Set []Range

// All returns the set of all leaves.
func All() Set { return Set{{0, Count}} }

// With returns the union of the set and r.
func (s Set) With(r Range) Set {
	if r.Lo >= r.Hi {
		return s
	}
	var out Set
	for _, o := range s {
		if o.Hi < r.Lo || o.Lo > r.Hi {
			out = append(out, o)
		} else {
			r = Range{min(r.Lo, o.Lo), max(r.Hi, o.Hi)}
		}
	}
	at, _ := slices.BinarySearchFunc(out, r, func(a, b Range) int { return int(a.Lo) - int(b.Lo) })
	return slices.Insert(out, at, r)
}

// Without returns the set without the leaves of r.
func (s Set) Without(r Range) Set {
	if r.Lo >= r.Hi {
		return s
	}
	var out Set
	for _, o := range s {
		if left := (Range{o.Lo, min(o.Hi, r.Lo)}); left.Lo < left.Hi {
			out = append(out, left)
		}
		if right := (Range{max(o.Lo, r.Hi), o.Hi}); right.Lo < right.Hi {
			out = append(out, right)
		}
	}
	return out
}

// Has reports whether the set contains all leaves of r.
func (s Set) Has(r Range) bool {
	return r.Lo >= r.Hi || slices.ContainsFunc(s, func(o Range) bool { return o.Lo <= r.Lo && r.Hi <= o.Hi })
}

// Leaf returns the leaf of an engine key. ok is false for a key that is not a user key.
func Leaf(key []byte) (leaf uint32, ok bool) {
	if len(key) < 8 {
		return 0, false
	}
	leaf = uint32(binary.BigEndian.Uint64(key) >> Shift)
	return leaf, leaf < Count
}

// Covered returns the leaves that lie completely within the keys from lo up to and excluding hi. It
// also returns the leaves at each end that the keys may cover in part. Either end may be empty.
func Covered(lo, hi []byte) (whole Range, ends [2]Range) {
	from, to := bound(lo, false), bound(hi, false)
	first, last := bound(lo, true), bound(hi, true)
	if first > to { // both bounds are in one leaf
		return Range{}, [2]Range{{from, last}, {}}
	}
	return Range{first, to}, [2]Range{{from, first}, {to, last}}
}

// Touched returns all leaves that may contain a key from lo up to and excluding hi.
func Touched(lo, hi []byte) Range { return Range{bound(lo, false), bound(hi, true)} }

// bound returns the leaf that contains a bound. With up, it returns the first leaf that does not
// begin before the bound.
func bound(key []byte, up bool) uint32 {
	var token [8]byte
	copy(token[:], key)
	v := binary.BigEndian.Uint64(token[:])
	leaf := v >> Shift
	if up && (v&(1<<Shift-1) != 0 || len(key) > len(token)) {
		leaf++
	}
	return uint32(min(leaf, Count))
}
