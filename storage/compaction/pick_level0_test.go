package compaction

import (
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
