package hll

import (
	"bytes"
	"errors"
	"math"
	"strconv"
	"testing"
)

func numbers(from, to int) (elements [][]byte) {
	for i := from; i < to; i++ {
		elements = append(elements, strconv.AppendInt(nil, int64(i), 10))
	}
	return elements
}

func of(t testing.TB, elements [][]byte) []byte {
	value, err := Add(nil, new(Sketch).Append(nil), elements)
	if err != nil {
		t.Fatal(err)
	}
	return value
}

func TestUnionHasTheElementsOfBoth(t *testing.T) {
	for _, n := range []int{2, 100, 3000, 200_000} {
		var union Sketch
		first, all := of(t, numbers(0, n/2)), of(t, numbers(0, n))
		if err := errors.Join(union.Merge(first), union.Merge(of(t, numbers(n/3, n)))); err != nil {
			t.Fatal(err)
		}
		added, _ := Add(nil, first, numbers(n/2, n))
		if !bytes.Equal(union.Append(nil), all) || !bytes.Equal(added, all) {
			t.Errorf("%d elements: the bytes depend on the way in which they were added", n)
		}
		if got := union.Count(); math.Abs(float64(got)/float64(n)-1) > 0.025 {
			t.Errorf("%d elements count as %d", n, got)
		}
		if again, _ := Add(nil, all, numbers(0, n)); again != nil {
			t.Errorf("%d elements change the value when they are added again", n)
		}
	}
}

func TestStringsThatOnlyLookLikeOne(t *testing.T) {
	empty := string(new(Sketch).Append(nil))
	header := empty[:headerSize]
	for value, want := range map[string]error{
		"": ErrHeader, "HYLL": ErrHeader, "HYLL\x02" + empty[5:]: ErrHeader, "HYLL\x00" + empty[5:]: ErrHeader,
		header: ErrCorrupt, header + "\x7f": ErrCorrupt, header + "\x7f\xfe": ErrCorrupt, header + "\x7f\xfe\x83": ErrCorrupt,
		empty + "\x00": ErrCorrupt, header + "\x80\x7f\xff": ErrCorrupt,
	} {
		var s Sketch
		if err := s.Merge([]byte(value)); !errors.Is(err, want) || s != (Sketch{}) {
			t.Errorf("%q: %v, and %d elements", value, err, s.Count())
		}
	}
}

func FuzzMerge(f *testing.F) {
	f.Add(of(f, numbers(0, 10)))
	f.Add(append([]byte("HYLL\x00"), bytes.Repeat([]byte{0xff}, denseSize-5)...))
	f.Fuzz(func(t *testing.T, value []byte) {
		var s, again Sketch
		if s.Merge(value) != nil {
			return
		}
		if err := again.Merge(s.Append(nil)); err != nil || again.registers != s.registers || s.Count() < 0 {
			t.Errorf("%v; count %d", err, s.Count())
		}
	})
}
