package spool

import (
	"container/heap"
	"context"
	"encoding/binary"
	"errors"
	"math"
	"slices"

	"kvstore/cluster/types/collection"
	"kvstore/cluster/vclock"
	"kvstore/storage/budget"
)

const (
	// runSize is the memory in which elements are sorted. More of them go to the disk in sorted runs.
	runSize = 8 << 20
	// elementSize is the memory of an element beside its name and value.
	elementSize = 64
	// runPage is the size of the pages of a run. The merge holds one page of each run.
	runPage = 16 << 10
	// maxMerge bounds these pages together. It suffices for 64 GiB of short elements.
	maxMerge = 128 << 20
)

// ErrTooLarge refuses a sort whose runs cannot be merged in bounded memory.
var ErrTooLarge = errors.New("the elements are too many or too long to be sorted")

// Sorter sorts elements in bounded memory. It keeps their names, values and scores. It must be closed.
type Sorter struct {
	dir     *Dir
	compare func(a, b collection.Element) int
	first   int
	limit   int // runSize, or less with little memory

	held   []collection.Element
	memory int   // of held
	file   *File // nil before the first run
	runs   []*run
	merge  int // the sum of the longest pages of the runs
}

// NewSorter returns a sorter that yields the first elements by compare, at most so many. Equal ones come
// in any order.
func (d *Dir) NewSorter(compare func(a, b collection.Element) int, first int) *Sorter {
	return &Sorter{dir: d, compare: compare, first: first, limit: int(min(runSize, budget.Room()/128))}
}

// Add adds a copy of an element.
func (s *Sorter) Add(e collection.Element) error {
	if err := budget.Await(context.Background(), 2*elementSize+len(e.Name)+len(e.Value)); err != nil {
		return err
	}
	both := append(append(make([]byte, 0, len(e.Name)+len(e.Value)), e.Name...), e.Value...) // not nil, even if empty
	e.Name, e.Value = both[:len(e.Name):len(e.Name)], both[len(e.Name):]
	if s.held, s.memory = append(s.held, e), s.memory+elementSize+len(both); s.memory < s.limit {
		return nil
	}
	if s.sortHeld(); s.memory < s.limit/2 {
		return nil
	}
	return s.writeRun()
}

// sortHeld sorts the elements in memory, and drops those that cannot be among the first.
func (s *Sorter) sortHeld() {
	slices.SortFunc(s.held, s.compare)
	first := min(s.first, len(s.held))
	for _, e := range s.held[first:] {
		s.memory -= elementSize + len(e.Name) + len(e.Value)
	}
	s.held = slices.Delete(s.held, first, len(s.held))
}

// writeRun moves the sorted elements from memory to the disk.
func (s *Sorter) writeRun() (err error) {
	if s.file == nil {
		if s.file, err = s.dir.Create(); err != nil {
			return err
		}
	}
	r, longest := &run{at: s.file.size}, 0
	var page []byte
	for i, e := range s.held {
		page = vclock.Elements(binary.BigEndian.AppendUint64(page, math.Float64bits(e.Score))).Append(e.Name, e.Value)
		if len(page) >= runPage || i == len(s.held)-1 {
			if err := s.file.Append(page); err != nil {
				return err
			}
			page, longest = page[:0], max(longest, len(page))
		}
	}
	r.end, s.runs = s.file.size, append(s.runs, r)
	s.held, s.memory = slices.Delete(s.held, 0, len(s.held)), 0
	if s.merge += longest; s.merge > maxMerge && len(s.runs) > 1 {
		return ErrTooLarge
	}
	return nil
}

// Each calls yield with the elements in order, until that returns false. It may keep them. Nothing can
// be added afterwards.
func (s *Sorter) Each(yield func(collection.Element) bool) error {
	s.sortHeld()
	open := &merge{compare: s.compare}
	for _, r := range append(s.runs, &run{held: s.held}) {
		if more, err := r.advance(s.file); err != nil {
			return err
		} else if more {
			heap.Push(open, r)
		}
	}
	for left := s.first; left > 0 && open.Len() > 0 && yield(open.runs[0].head); left-- {
		if more, err := open.runs[0].advance(s.file); err != nil {
			return err
		} else if more {
			heap.Fix(open, 0)
		} else {
			heap.Pop(open)
		}
	}
	return nil
}

// Close frees the disk.
func (s *Sorter) Close() { s.file.Close() }

// run is sorted elements, in memory or in pages.
type run struct {
	head    collection.Element
	held    []collection.Element // the rest, if it is in memory
	page    []byte               // the rest of the present page
	at, end int64                // the further pages
}

// advance makes the next element the head. It returns false at the end.
func (r *run) advance(f *File) (more bool, err error) {
	if len(r.held) > 0 {
		r.head, r.held = r.held[0], r.held[1:]
		return true, nil
	}
	if len(r.page) == 0 && r.at < r.end {
		r.page, r.at, err = f.read(r.at)
	}
	if len(r.page) == 0 {
		return false, err
	}
	r.head.Score = math.Float64frombits(binary.BigEndian.Uint64(r.page))
	r.head.Name, r.head.Value, r.page = vclock.Elements(r.page[8:]).Cut()
	return true, nil
}

// merge is a heap of runs by their heads.
type merge struct {
	runs    []*run
	compare func(a, b collection.Element) int
}

func (m *merge) Len() int           { return len(m.runs) }
func (m *merge) Less(i, j int) bool { return m.compare(m.runs[i].head, m.runs[j].head) < 0 }
func (m *merge) Swap(i, j int)      { m.runs[i], m.runs[j] = m.runs[j], m.runs[i] }
func (m *merge) Push(r any)         { m.runs = append(m.runs, r.(*run)) }

func (m *merge) Pop() any {
	last := m.runs[len(m.runs)-1]
	m.runs = m.runs[:len(m.runs)-1]
	return last
}
