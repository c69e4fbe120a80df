package values

import (
	"slices"
	"testing"
)

func TestRuler(t *testing.T) {
	var r Ruler
	r.AddLevel([]uint64{0, 200, 400}, []uint64{100, 200, 500}, func(int) int64 { return 1000 })
	r.AddLevel([]uint64{0}, []uint64{1000}, func(int) int64 { return 100 })
	for _, c := range []struct {
		lo, hi uint64
		want   int64
	}{{0, 1000, 3100}, {50, 100, 505}, {110, 190, 8}, {200, 200, 0}, {150, 450, 1530}} {
		if got := r.Between(c.lo, c.hi); got != c.want {
			t.Errorf("%d bytes between %d and %d, want %d", got, c.lo, c.hi, c.want)
		}
	}
}

func TestSweep(t *testing.T) {
	file := func(live int64) File { return File{Extent: Extent{Bytes: 100, Live: live}, Size: 100} }
	sparse, holed, dropped, leftover := file(100), file(100), file(90), file(1)
	sparse.Sparse, holed.Sparse, holed.Holed, dropped.Dropped, leftover.Leftover = true, true, true, 10, true
	many := func(n int, f File) Files { return slices.Repeat(Files{f}, n) }
	sorts, fits := SweepOptions{Sorts: true, Room: 1e6}, SweepOptions{Room: 1e6}
	for _, c := range []struct {
		name  string
		first Files // of 16; the others are whole
		o     SweepOptions
		want  []int
	}{
		{"few sparse tables", many(1, sparse), sorts, nil},
		{"an eighth", many(2, sparse), sorts, []int{0, 1}},
		{"at most a quarter", many(16, sparse), sorts, []int{0, 1, 2, 3}},
		{"within memory", many(16, sparse), fits, nil},
		{"a large tree", many(2, sparse), SweepOptions{Sorts: true, Room: 1e6, Tree: 401}, nil},
		{"little room", many(16, sparse), SweepOptions{Sorts: true, Room: 300}, []int{0, 1, 2}},
		{"too little room", many(16, sparse), SweepOptions{Sorts: true, Room: 100}, nil},
		{"holed tables", many(16, holed), sorts, nil},
		{"a collection goes first", append(many(2, sparse), leftover), sorts, nil},
		{"garbage", append(Files{sparse, file(40), file(50)}, many(5, file(60))...), sorts, []int{1, 2, 0}},
		{"garbage within memory", many(8, file(50)), fits, nil},
		{"few dropped values", many(4, dropped), fits, nil},
		{"dropped values", many(5, dropped), fits, []int{0, 1, 2, 3, 4}},
	} {
		if got := append(c.first, many(16-len(c.first), file(100))...).Sweep(c.o); !slices.Equal(got, c.want) {
			t.Errorf("%s: %v, want %v", c.name, got, c.want)
		}
	}
}

func TestCollectionsKeepDistantKeysApart(t *testing.T) {
	file := func(lo, hi string) File {
		return File{Extent: Extent{Bytes: 100, Live: 50}, Size: 100, Smallest: []byte(lo), Largest: []byte(hi)}
	}
	files := Files{file("a", "c"), file("b", "d"), file("x", "z")}
	if from, to := files.Pick(Options{Small: 10, MaxSize: 1000, Unsettled: 1}); from != 0 || to != 2 {
		t.Errorf("the tables from %d to %d are merged", from, to)
	}
}
