package memtable

import (
	"slices"
	"testing"

	"kvstore/storage/internal/entry"
)

func TestSkipHidden(t *testing.T) {
	table := New(1 << 10)
	for seq := range uint64(8) {
		table.Set([]byte{byte(seq % 2)}, seq+1, entry.KindSet, nil)
	}
	it := table.NewIter()
	it.SkipHidden(5)
	var got []uint64
	for ok := it.First(); ok; ok = it.Next() {
		got = append(got, it.Seq())
	}
	if want := []uint64{7, 5, 8, 6, 4}; !slices.Equal(got, want) || table.Keys() != 2 {
		t.Errorf("versions %v of %d keys, want %v of 2", got, table.Keys(), want)
	}
}
