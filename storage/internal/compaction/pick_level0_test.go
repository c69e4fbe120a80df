package compaction

import (
	"fmt"
	"slices"
	"testing"
)

func TestLevel0WaitsForAMergeThatPays(t *testing.T) {
	files := func(n int, size int64) []File {
		return slices.Repeat([]File{{Size: size, Smallest: []byte("a"), Largest: []byte("z")}}, n)
	}
	for _, c := range []struct {
		name string
		top  []File
		base int64
		want int // the level that is merged, or -1
	}{
		{"it adds more than it rewrites", files(4, 300), 1000, 0},
		{"it adds less", files(7, 100), 1000, -1},
		{"twice the trigger", files(8, 100), 1000, 0},
		{"tiny tables", files(11, 1), 1000, -1},
		{"too many of them", files(12, 1), 1000, 0},
		{"the base level is overdue", files(20, 100), 3000, 1},
	} {
		p, ok := Pick(Levels{c.top, files(1, c.base), files(1, 15000)}, Options{BaseBytes: 2000, L0Most: 12})
		if ok != (c.want >= 0) || ok && p.Level != c.want {
			t.Errorf("%s: picked %v, level %d", c.name, ok, p.Level)
		}
	}
}

func TestSmallTablesAreMergedWithinLevel0(t *testing.T) {
	small := func(n int) []int64 { return slices.Repeat([]int64{1}, n) }
	for _, c := range []struct {
		name string
		top  []int64
		base int64
		want string
	}{
		{"they do not count towards the trigger", append(small(8), 1000), 0, "nothing"},
		{"level 0 is full", append(small(9), 1000), 0, "9 tables to level 0"},
		{"an earlier result is larger than the rest", append(small(8), 20, 1000), 0, "8 tables to level 0"},
		{"only neighbours", slices.Concat(small(3), []int64{100}, small(6)), 1000, "6 tables to level 0"},
		{"the large ones are due", append(small(2), 500, 500, 500), 1000, "5 tables to level 1"},
		{"they are all there is", small(4), 0, "4 tables to level 1"},
	} {
		levels := make(Levels, 2)
		for level, sizes := range [][]int64{c.top, {c.base}} {
			for _, size := range sizes {
				levels[level] = append(levels[level], File{Size: size, Smallest: []byte("a"), Largest: []byte("z")})
			}
		}
		got := "nothing"
		p, ok := Pick(levels, Options{BaseBytes: 2000, L0Most: 10})
		if ok {
			got = fmt.Sprintf("%d tables to level %d", len(p.Inputs), p.Output)
		}
		if got != c.want || p.Output == 0 && p.Bottom {
			t.Errorf("%s: %s, bottom %v", c.name, got, p.Bottom)
		}
	}
}
