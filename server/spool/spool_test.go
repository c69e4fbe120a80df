package spool

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"kvstore/cluster/types/collection"
	"kvstore/storage/vfs"
	"kvstore/tests/need"
)

func newTestDir(t *testing.T) *Dir {
	t.Helper()
	fs := vfs.NewMem()
	if err := fs.MkdirAll("/data"); err != nil {
		t.Fatal(err)
	}
	d := NewDir(fs, "/data")
	t.Cleanup(func() {
		if names, err := fs.List("/data"); err != nil || len(names) > 0 || d.used.Load() != 0 {
			t.Errorf("%d bytes and the files %q are left: %v", d.used.Load(), names, err)
		}
	})
	return d
}

func fileWith(t *testing.T, d *Dir, pages ...string) *File {
	t.Helper()
	f, err := d.Create()
	for i := 0; err == nil && i < len(pages); i++ {
		err = f.Append([]byte(pages[i]))
	}
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func TestFilesReturnTheirOwnPages(t *testing.T) {
	d := newTestDir(t)
	files := []*File{fileWith(t, d, "0 0", "0 1"), fileWith(t, d, "1 0", "1 1")}
	for n := range 2 {
		for i, f := range files {
			if page, last, err := f.Next(t.Context()); string(page) != fmt.Sprint(i, n) || last != (n == 1) || err != nil {
				t.Fatalf("page %d of file %d: %q, %v, %v", n, i, page, last, err)
			}
		}
	}
}

func TestDamagedPageIsRefused(t *testing.T) {
	for at := range int64(headerSize + len("page")) {
		d := newTestDir(t)
		f := fileWith(t, d, "page", "more")
		if _, err := f.file.WriteAt([]byte{0xff}, at); err != nil {
			t.Fatal(err)
		}
		if page, _, err := f.Next(t.Context()); err == nil {
			t.Errorf("damage at %d: got %q", at, page)
		}
	}
}

// smallDisk has as much free space as a function says. vfs.Mem does not count files without a name.
type smallDisk struct {
	vfs.FS
	free func() int
}

func (d smallDisk) Free(string) (int64, error) { return int64(d.free()), nil }

func TestFilesLeaveHalfOfTheDisk(t *testing.T) {
	const capacity = 1 << 20
	d := newTestDir(t)
	files, written := []*File{fileWith(t, d), fileWith(t, d)}, 0
	d.fs = smallDisk{d.fs, func() int { return capacity - written }}
	var err error
	for i := 0; err == nil; i++ {
		if err = files[i%2].Append(make([]byte, 10_000)); err == nil {
			written += 10_000
		}
	}
	if !errors.Is(err, ErrNoRoom) || written < capacity*2/5 || written > capacity/2 {
		t.Errorf("after %d of %d bytes: %v", written, capacity, err)
	}
	for _, f := range files {
		f.Close()
	}
}

func compareAll(a, b collection.Element) int {
	return cmp.Or(cmp.Compare(a.Score, b.Score), bytes.Compare(a.Name, b.Name), bytes.Compare(a.Value, b.Value))
}

func TestSorterMatchesSortInMemory(t *testing.T) {
	need.Long(t)
	mostRuns := 0
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 0))
		d := newTestDir(t)
		first := []int{math.MaxInt, r.IntN(10), r.IntN(2000)}[r.IntN(3)]
		s := d.NewSorter(compareAll, first)
		s.limit = 1 << (8 + r.IntN(10))
		var want, got []collection.Element
		for range r.IntN(2000) {
			name, value := bytes.Repeat([]byte{byte(r.IntN(9))}, r.IntN(r.IntN(300)+1)), make([]byte, r.IntN(3))
			e := collection.Element{Name: name, Value: value, Score: []float64{-1.5, 0, 7, math.Inf(1)}[r.IntN(4)]}
			if want = append(want, e); s.Add(e) != nil || s.memory >= s.limit {
				t.Fatalf("seed %d: the sorter fails, or holds %d bytes", seed, s.memory)
			}
		}
		err := s.Each(func(e collection.Element) bool { got = append(got, e); return true })
		s.Close()
		slices.SortFunc(want, compareAll)
		if want = want[:min(first, len(want))]; err != nil || slices.CompareFunc(got, want, compareAll) != 0 {
			t.Fatalf("seed %d: %d elements differ from the %d expected ones: %v", seed, len(got), len(want), err)
		}
		mostRuns = max(mostRuns, len(s.runs))
	}
	if mostRuns < 100 {
		t.Errorf("no sort had more than %d runs", mostRuns)
	}
}

func TestSorterNeedsNoDiskForFewElements(t *testing.T) {
	need.Long(t)
	var none *Dir
	few, many := none.NewSorter(compareAll, 10), none.NewSorter(compareAll, math.MaxInt)
	var err error
	for range runSize / 1000 {
		e := collection.Element{Name: make([]byte, 1000)}
		if err := few.Add(e); err != nil {
			t.Fatal(err)
		}
		err = cmp.Or(err, many.Add(e))
	}
	if !errors.Is(err, ErrNoRoom) {
		t.Errorf("a sort of all elements without a disk: %v", err)
	}
}

func TestSorterRefusesRunsThatCannotBeMerged(t *testing.T) {
	d := newTestDir(t)
	s := d.NewSorter(compareAll, math.MaxInt)
	defer s.Close()
	s.limit, s.merge = 1000, maxMerge-1500
	e := collection.Element{Name: make([]byte, 1000)}
	if first, second := s.Add(e), s.Add(e); first != nil || !errors.Is(second, ErrTooLarge) {
		t.Errorf("got %v and %v", first, second)
	}
}
