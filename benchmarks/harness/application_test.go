//go:build linux

package harness

import (
	"slices"
	"testing"
)

func TestPageSizesSpanTheirRange(t *testing.T) {
	var sizes []int
	for n := range ApplicationKeys {
		sizes = append(sizes, pageSize(n))
	}
	if least, most := slices.Min(sizes), slices.Max(sizes); least != 100 || most < 49_000 || most > 50_000 {
		t.Errorf("pages have %d to %d bytes", least, most)
	}
}
