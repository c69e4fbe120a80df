package quorum

import "testing"

func TestViewsShareTheValuesOfPartitions(t *testing.T) {
	var s PerPartition[int]
	of := func(partitions int) *View { return &View{Local: make([]int8, partitions)} }
	*s.At(of(4), 3) = 7
	if other, same := *s.At(of(8), 3), *s.At(of(4), 3); other != 0 || same != 7 {
		t.Errorf("%d with another number of partitions, %d with the same", other, same)
	}
}
