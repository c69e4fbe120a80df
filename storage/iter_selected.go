package storage

import (
	"cmp"

	"kvstore/storage/internal/entry"
)

// selected iterates over the records that wants accepts. Only First and Next may be used to move.
type selected struct {
	entry.Iterator
	wants func(entry.Iterator) (bool, error)
	err   error
}

// First implements entry.Iterator.
func (s *selected) First() bool { return s.skip(s.Iterator.First()) }

// Next implements entry.Iterator.
func (s *selected) Next() bool { return s.skip(s.Iterator.Next()) }

// Err implements entry.Iterator.
func (s *selected) Err() error { return cmp.Or(s.err, s.Iterator.Err()) }

func (s *selected) skip(ok bool) bool {
	for ; ok; ok = s.Iterator.Next() {
		var isWanted bool
		if isWanted, s.err = s.wants(s.Iterator); isWanted || s.err != nil {
			return s.err == nil
		}
	}
	return false
}
