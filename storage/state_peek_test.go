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

func TestPeekAt(t *testing.T) {
	db, err := Open("/db", Options{FS: vfs.NewMem(), MemtableSize: 8 << 20, CacheSize: 8 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	values := map[string][]byte{"a": bytes.Repeat([]byte("1234567"), 50_000), "b": bytes.Repeat([]byte("abcde"), 60_000)}
	step := func(what string, found bool, do func(key, value []byte) error) {
		t.Helper()
		for key, value := range values {
			if err := do([]byte(key), value); err != nil {
				t.Fatal(err)
			}
			for _, from := range []int{0, cachedPart - 5, len(value) - 10} {
				got, length := db.PeekAt(nil, []byte(key), len(value)-from, 10)
				if found != (length > 0) || found && !bytes.Equal(got[peekSize:], value[from:from+10]) {
					t.Errorf("%s: %s has %q at %d", what, key, got[min(len(got), peekSize):], from)
				}
			}
		}
	}
	read := func(key, _ []byte) error { _, _, err := db.Get(nil, key); return err }
	step("in the memtable", true, func(key, value []byte) error { _, err := db.Set(key, value); return err })
	step("in a table", false, func(_, _ []byte) error { return db.Flush() })
	step("after a read", false, read)
	step("after a miss and a read", true, read)
}
