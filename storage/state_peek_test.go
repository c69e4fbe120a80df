package storage

import (
	"bytes"
	"testing"

	"kvstore/storage/vfs"
)

func TestPeek(t *testing.T) {
	db, err := Open("/db", Options{FS: vfs.NewMem(), MemtableSize: 8 << 20, CacheSize: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	key := []byte("k")
	step := func(what string, err error, want byte) {
		t.Helper()
		first, length := db.Peek(nil, key)
		if err != nil || want == 0 && length != 0 || want != 0 && (length != maxTryGetValue+int(want) || first[0] != want) {
			t.Errorf("%s: %.1q and the length %d, %v; want %q", what, first, length, err, want)
		}
	}
	set := func(b byte) error {
		_, err := db.Set(key, bytes.Repeat([]byte{b}, maxTryGetValue+int(b)))
		return err
	}
	read := func(get func(dst, key []byte) ([]byte, bool, error)) error { _, _, err := get(nil, key); return err }
	step("absent", nil, 0)
	step("in the memtable", set('a'), 'a')
	old := db.NewSnapshot()
	defer old.Close()
	step("replaced", set('b'), 'b')
	step("in a table", db.Flush(), 0)
	step("after a read of the older version", read(old.Get), 0)
	step("after a read", read(db.Get), 'b')
	_, err = db.Set(key, []byte("short"))
	step("short", err, 0)
	step("short in a newer table", db.Flush(), 0)
	step("long again", set('c'), 'c')
	step("in a deleted range", db.DropRange(key, []byte("l")), 0)
}
