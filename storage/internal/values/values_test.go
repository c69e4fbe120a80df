package values

import (
	"encoding/hex"
	"math"
	"reflect"
	"testing"
)

func TestRef(t *testing.T) {
	ref := Ref{Origin: 7, Block: Block{Length: 1040}, Length: 1000, Tags: 1, Head: []byte("a")}
	data := ref.Append(nil)
	if hex.EncodeToString(data) != "07009008e8070161" || !reflect.DeepEqual(ParseRef(data), ref) {
		t.Errorf("%x decodes to %+v", data, ParseRef(data))
	}
	for n := range len(data) - 1 {
		if got := ParseRef(data[:n]); got.Origin != 0 {
			t.Errorf("%x decodes to %+v", data[:n], got)
		}
	}
}

func TestInherit(t *testing.T) {
	from := []Extent{{First: 1, Last: 2, Bytes: 100, Live: 30}, {First: 5, Last: 9, Bytes: 100, Live: 40}}
	for _, c := range []struct {
		name  string
		bytes int64
		lost  bool
		live  int64
	}{
		{"releases during the collection", 90, false, 70},
		{"the tree has lost references", 50, false, 50},
		{"references to lost values remain", 50, true, 70},
	} {
		if got, want := Inherit(from, c.bytes, c.lost), (Extent{1, 9, c.bytes, c.live, c.lost}); got != want {
			t.Errorf("%s: %+v, want %+v", c.name, got, want)
		}
	}
}

// filesOf returns files of one size with these obsolete percentages. Their origins count from 0.
func filesOf(size int64, obsolete ...int64) (files Files) {
	for i, percent := range obsolete {
		files = append(files, File{Extent: Extent{First: uint64(i), Last: uint64(i), Bytes: 100, Live: 100 - percent}, Size: size})
	}
	return files
}

func TestPick(t *testing.T) {
	large, small := func() Files { return filesOf(100, 10, 50, 60, 50, 0) }, func() Files { return filesOf(2, make([]int64, 9)...) }
	for _, c := range []struct {
		name     string
		files    Files
		change   func(Files, *Options)
		from, to int
	}{
		{"no files", nil, nil, 0, 0},
		{"little garbage in all", filesOf(100, 0, 80, 0, 0, 0), nil, 0, 0},
		{"the best with its like", large(), nil, 1, 4},
		{"a bound on the output", large(), func(_ Files, o *Options) { o.MaxSize = 100 }, 1, 3},
		{"a busy neighbour", large(), func(f Files, _ *Options) { f[1].Busy = true }, 2, 4},
		{"a holed table", large(), func(f Files, _ *Options) { f[2].Holed = true }, 2, 3},
		{"an origin may still come", large(), func(_ Files, o *Options) { o.Unsettled = 3 }, 1, 3},
		{"a small neighbour", large(), func(f Files, _ *Options) { f[4].Size = 5 }, 1, 5},
		{"small tables", small(), nil, 0, 9},
		{"too few of them", small()[:7], nil, 0, 0},
		{"the result of an earlier merge", small(), func(f Files, _ *Options) { f[0].Size = 19 }, 1, 9},
	} {
		o := Options{Small: 20, MaxSize: 1000, Unsettled: math.MaxUint64}
		if c.change != nil {
			c.change(c.files, &o)
		}
		if from, to := c.files.Pick(o); from != c.from || to != c.to {
			t.Errorf("%s: picks [%d, %d), want [%d, %d)", c.name, from, to, c.from, c.to)
		}
	}
}

func TestLag(t *testing.T) {
	for percent, want := range map[int64]float64{0: 0, 16: 0, 25: 0.62, 40: 1} {
		if got := filesOf(1000, percent).Lag(Options{}); math.Abs(got-want) > 0.02 {
			t.Errorf("%d %% obsolete is a lag of %v, want %v", percent, got, want)
		}
	}
}
