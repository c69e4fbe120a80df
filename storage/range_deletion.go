package storage

import (
	"bytes"
	"slices"

	"kvstore/storage/manifest"
)

// rangeSet is the set of range deletions that readers must apply. It is immutable; adding a
// deletion makes a new set. The engine keeps range deletions beside the memtables and tables, not
// in them. They are few, and one search finds the newest one over a key without a search in every
// level.
type rangeSet struct {
	// all holds the deletions in the order of their sequence numbers.
	all []manifest.Range
	// over[i] holds the sequence numbers of the deletions that cover the i-th fragment, newest
	// first.
	cuts fragments
	over [][]uint64
}

// hasAfter reports whether a deletion is newer than a sequence number.
func (s *rangeSet) hasAfter(seq uint64) bool {
	all := s.list()
	return len(all) > 0 && all[len(all)-1].Seq > seq
}

// fragments holds the sorted, distinct bounds of key ranges. The i-th fragment is the keys from
// bound i up to and excluding the next bound. No range begins or ends within a fragment.
type fragments [][]byte

func newFragments(bounds [][]byte) fragments {
	slices.SortFunc(bounds, bytes.Compare)
	return slices.CompactFunc(bounds, bytes.Equal)
}

// span returns the fragments of a range whose bounds are in f, from first up to and excluding end.
func (f fragments) span(lo, hi []byte) (first, end int) {
	first, _ = slices.BinarySearchFunc(f, lo, bytes.Compare)
	end, _ = slices.BinarySearchFunc(f, hi, bytes.Compare)
	return first, end
}

// indexOf returns the index of the fragment that contains key, or -1 before the first.
func (f fragments) indexOf(key []byte) int {
	low, high := 0, len(f)
	for low < high {
		if middle := int(uint(low+high) / 2); bytes.Compare(f[middle], key) <= 0 {
			low = middle + 1
		} else {
			high = middle
		}
	}
	return low - 1
}

// newRangeSet returns the set of the given deletions, or nil if there are none.
func newRangeSet(all []manifest.Range) *rangeSet {
	if len(all) == 0 {
		return nil
	}
	s := &rangeSet{all: all}
	for _, r := range all {
		s.cuts = append(s.cuts, r.Lo, r.Hi)
	}
	s.cuts = newFragments(s.cuts)
	s.over = make([][]uint64, len(s.cuts))
	for _, r := range slices.Backward(all) {
		for i, end := s.cuts.span(r.Lo, r.Hi); i < end; i++ {
			s.over[i] = append(s.over[i], r.Seq)
		}
	}
	return s
}

// list returns the deletions, oldest first.
func (s *rangeSet) list() []manifest.Range {
	if s == nil {
		return nil
	}
	return s.all
}

// with returns the set with another, newer deletion.
func (s *rangeSet) with(r manifest.Range) *rangeSet {
	return newRangeSet(append(slices.Clone(s.list()), r))
}

// without returns the set without the deletions that have the given sequence numbers.
func (s *rangeSet) without(seqs []uint64) *rangeSet {
	if s == nil || len(seqs) == 0 {
		return s
	}
	return newRangeSet(slices.DeleteFunc(slices.Clone(s.all), func(r manifest.Range) bool { return slices.Contains(seqs, r.Seq) }))
}

// covers returns the sequence numbers of the deletions over key, newest first.
func (s *rangeSet) covers(key []byte) []uint64 {
	if s == nil {
		return nil
	}
	if i := s.cuts.indexOf(key); i >= 0 {
		return s.over[i]
	}
	return nil
}

// newest returns the sequence number of the newest deletion over key that a reader at seq sees, or
// 0. It hides all older records of the key.
func (s *rangeSet) newest(key []byte, seq uint64) uint64 {
	if s == nil {
		return 0
	}
	for _, r := range s.covers(key) {
		if r <= seq {
			return r
		}
	}
	return 0
}
