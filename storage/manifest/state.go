package manifest

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"kvstore/storage/calendar"
	"kvstore/storage/internal/sum"
	"kvstore/storage/tally"
)

// State is the result of a manifest's edits.
type State struct {
	// Next is the next unused file number. Tables, logs and manifests share one sequence.
	Next uint64
	// Log is the first log that recovery must replay.
	Log uint64
	// Flushed is the last sequence number that tables hold. The logs from Log on begin after it.
	Flushed uint64
	// Tables are the tree's tables and the value tables, by number.
	Tables map[uint64]Table
	// Ranges are the range deletions that are still needed, by sequence number.
	Ranges map[uint64]Range
	// Marks are the key ranges that lost records to damage, by id.
	Marks map[uint64]Mark
	// Repaired reports that the store was repaired and its user has not acknowledged that yet.
	Repaired bool
	// Sums are the sums of the records in the tables. Exact is the set of leaves whose sums are
	// exact.
	Sums  *sum.Leaves
	Exact sum.Set
	// Tallies are the counters of the records in the tables.
	Tallies tally.Table
	// Calendar counts them by a second.
	Calendar calendar.Calendar
	// Applied has the applied index of each stream of entries at the operation Flushed.
	Applied map[uint16]uint64
}

// NewState returns the state of an empty tree. Exact is empty; a caller that knows that the sums
// are exact sets it.
func NewState() *State {
	return &State{
		Next: 1, Tables: map[uint64]Table{}, Ranges: map[uint64]Range{}, Marks: map[uint64]Mark{}, Sums: &sum.Leaves{},
	}
}

// Apply applies an edit to the state. It returns an error if the edit contradicts the state, which
// is then undefined.
func (s *State) Apply(e *Edit) error {
	s.Next = max(s.Next, e.Next)
	s.Log = max(s.Log, e.Log)
	s.Flushed = max(s.Flushed, e.Flushed)
	for _, n := range e.Removed {
		if _, ok := s.Tables[n]; !ok {
			return fmt.Errorf("the edit removes table %d, which does not exist", n)
		}
		delete(s.Tables, n)
	}
	for _, t := range e.Added {
		if _, ok := s.Tables[t.Number]; ok {
			return fmt.Errorf("the edit adds table %d, which already exists", t.Number)
		}
		s.Tables[t.Number] = t
	}
	if err := s.release(e.Released); err != nil {
		return err
	}
	for _, r := range e.Ranges {
		s.Ranges[r.Seq] = r
	}
	for _, n := range e.Unranged {
		delete(s.Ranges, n)
	}
	for _, n := range e.Unmarked {
		delete(s.Marks, n)
	}
	for _, m := range e.Marks {
		s.Marks[m.ID] = m
	}
	if s.Applied == nil && len(e.Applied) > 0 {
		s.Applied = map[uint16]uint64{}
	}
	maps.Copy(s.Applied, e.Applied)
	if e.Repair != 0 {
		s.Repaired = e.Repair == Mended
	}
	if e.Tallies != nil {
		s.Tallies.Add(e.Tallies)
	}
	s.Calendar.Apply(e.Dates, uint32(time.Now().Unix()))
	if e.Sums != nil {
		s.Sums.Add(e.Sums)
	}
	for _, r := range e.Exact {
		s.Exact = s.Exact.With(r)
	}
	for _, r := range e.Inexact {
		s.Exact = s.Exact.Without(r)
	}
	return nil
}

// Edit returns one edit that produces the state from an empty one.
func (s *State) Edit() *Edit {
	e := &Edit{
		Exact: s.Exact, Dates: s.Calendar.Append(nil),
		Next: s.Next, Log: s.Log, Flushed: s.Flushed, Applied: maps.Clone(s.Applied),
		Added:  slices.SortedFunc(maps.Values(s.Tables), func(a, b Table) int { return cmp.Compare(a.Number, b.Number) }),
		Ranges: slices.SortedFunc(maps.Values(s.Ranges), func(a, b Range) int { return cmp.Compare(a.Seq, b.Seq) }),
		Marks:  slices.SortedFunc(maps.Values(s.Marks), func(a, b Mark) int { return cmp.Compare(a.ID, b.ID) }),
	}
	if s.Repaired {
		e.Repair = Mended
	}
	if !s.Tallies.Empty() {
		e.Tallies = &s.Tallies
	}
	if !s.Sums.Empty() {
		e.Sums = s.Sums
	}
	return e
}
