package memtable

import (
	"bytes"
	"fmt"
	"testing"

	"kvstore/storage/internal/entry"
	layout "kvstore/storage/key"
)

func edit(t *Table, key []byte, seq uint64, value string) {
	s, _ := t.Slot(key)
	t.Edit(s, key, seq, 0, []byte(value), 0)
}

// There are more pages than slots in the index, and two trees have the same numbers.
func TestEditedPagesAreFound(t *testing.T) {
	const pages = 400
	table, seq := New(16<<10), uint64(0)
	keyOf := func(i int) []byte { return layout.AppendPage(nil, 7, uint64(1+i%2), uint64(i/2)) }
	for round := range 3 {
		for i := range pages {
			seq++
			edit(table, keyOf(i), seq, fmt.Sprint(i, " in round ", round))
		}
	}
	for i := range pages {
		h, kind, at, _ := table.Get(keyOf(i), entry.MaxSeq)
		if got, ok := AppendEdited(nil, h, at); kind != KindEdited || !ok || string(got) != fmt.Sprint(i, " in round 2") {
			t.Fatalf("page %d is %q", i, got)
		}
	}
	if _, _, _, found := table.Get(keyOf(pages), entry.MaxSeq); found || table.Len() != 2*pages {
		t.Errorf("%d versions; a page too many: %v", table.Len(), found)
	}
}

func TestReadersNoticeAnOverwrite(t *testing.T) {
	table, key := New(16<<10), []byte("k")
	edit(table, key, 1, "first")
	edit(table, key, 2, "second")
	h, _, at, _ := table.Get(key, 2)
	edit(table, key, 3, "third")
	if got, ok := AppendEdited(nil, h, at); ok {
		t.Errorf("a read that has begun before gets %q", got)
	}
	if _, kind, at, _ := table.Get(key, 2); kind != KindEdited || at != 0 {
		t.Errorf("at 2 the key has the version %d", at)
	}
	if got, _, _, _ := table.Get(key, 1); !bytes.Equal(got, []byte("first")) {
		t.Errorf("at 1 the key is %q", got)
	}
}
