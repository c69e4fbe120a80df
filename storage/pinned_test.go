package storage

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"testing"

	"kvstore/storage/key"
	"kvstore/storage/tally"
	"kvstore/storage/vfs"
	"kvstore/tests/pinned"
)

// writePinned writes each kind of operation to a table and to a log, and returns the files.
func writePinned(t *testing.T, compression string) map[string][]byte {
	disk := vfs.NewMem()
	d, err := Open("db", Options{FS: disk, Compression: compression})
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	for round := range 2 {
		var b Batch
		for i := range 5 {
			b.SetSum(pinnedKey(round, i), pinnedValue(i), uint64(i+1))
		}
		b.Set(key.AppendSystem(nil, 0x45, []byte{byte(round)}), []byte("system"))
		b.Set(key.AppendPage(nil, 7, 8, uint64(round)), []byte("page"))
		b.Delete(pinnedKey(round, 0))
		b.DeleteSum(pinnedKey(round, 1), 2)
		b.DeleteRange(pinnedKey(round, 2), pinnedKey(round, 3))
		if _, err := d.Apply(&b); err != nil {
			t.Fatal(err)
		}
		if err := []func() error{d.Flush, d.Commit}[round](); err != nil {
			t.Fatal(err)
		}
	}
	return pinnedFiles(t, disk)
}

func pinnedFiles(t *testing.T, disk vfs.FS) map[string][]byte {
	names, err := disk.List("db")
	files := map[string][]byte{}
	for _, name := range names {
		if err == nil && name != "LOCK" {
			if files[name], err = vfs.ReadFile(disk, "db/"+name); errors.Is(err, fs.ErrNotExist) {
				delete(files, name) // a log that the flush has replaced
				err = nil
			}
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	return files
}

func pinnedScrub(t *testing.T) []byte {
	d := &DB{fs: vfs.NewMem(), dir: "."}
	d.scrub.position.Store(1)
	d.scrub.began.Store(2)
	d.saveScrub()
	b, err := vfs.ReadFile(d.fs, "SCRUB")
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func pinnedKey(round, i int) []byte {
	return key.AppendUser(nil, uint64(5*round+i)<<50, 1, []byte("key"))
}

func pinnedValue(i int) []byte { return bytes.Repeat([]byte{'a' + byte(i)}, 100) }

// The numbers of files depend on the order of background work, and the bytes of a compressed block on the
// version of its library. So such files are only read.
func TestPinnedFiles(t *testing.T) {
	p := pinned.Open(t)
	for name, content := range writePinned(t, "none") {
		if strings.HasSuffix(name, ".sst") {
			p.Check("table", content)
		}
	}
	p.Check("position of the scrubber", pinnedScrub(t))
	for _, compression := range []string{"none", "s2", "zstd"} {
		d := openPinned(t, compression+".json", func() map[string][]byte { return writePinned(t, compression) })
		for i := range 10 {
			got, found, err := d.Get(nil, pinnedKey(i/5, i%5))
			if err != nil || found != (i%5 >= 3) || found && !bytes.Equal(got, pinnedValue(i%5)) {
				t.Errorf("%s: key %d is %q, %v, %v", compression, i, got, found, err)
			}
		}
		p.Check("sums with "+compression, fmt.Append(nil, d.Sum(0, 1), d.Sum(4<<(50-SumShift), 5<<(50-SumShift)), d.Sum(0, SumLeaves)))
		if err := d.Close(); err != nil {
			t.Error(err)
		}
	}
}

// openPinned opens the files that write has returned in the release.
func openPinned(t *testing.T, name string, write func() map[string][]byte) *DB {
	var files map[string][]byte
	disk := vfs.NewMem()
	err := errors.Join(disk.MkdirAll("db"), json.Unmarshal(pinned.File(t, name, func() []byte {
		b, _ := json.MarshalIndent(write(), "", "\t")
		return b
	}), &files))
	for name, content := range files {
		err = errors.Join(err, vfs.WriteFile(disk, "db/"+name, content))
	}
	d, opened := Open("db", Options{FS: disk})
	if err := errors.Join(err, opened); err != nil {
		t.Fatal(err)
	}
	return d
}

// A table whose index marks a large record, and a log with patches.
func TestPinned020Files(t *testing.T) {
	large, patched := bytes.Repeat(pinnedValue(0), 400), append(pinnedValue(1), "more"...)
	d := openPinned(t, "patches.json", func() map[string][]byte {
		disk := vfs.NewMem()
		d, err := Open("db", Options{FS: disk, Compression: "s2"})
		if err != nil {
			t.Fatal(err)
		}
		defer d.Close()
		d.PatchIf(func(_, _ []byte) bool { return true })
		set := func(i int, value []byte) error {
			var b Batch
			b.SetSum(pinnedKey(0, i), value, uint64(len(value)))
			_, err := d.Apply(&b)
			return err
		}
		if err := errors.Join(set(0, large), set(2, pinnedValue(2)), d.Flush(), set(3, pinnedValue(1)), set(3, patched), d.Commit()); err != nil {
			t.Fatal(err)
		}
		return pinnedFiles(t, disk)
	})
	defer d.Close()
	for i, want := range [][]byte{large, nil, pinnedValue(2), patched} {
		if got, found, err := d.Get(nil, pinnedKey(0, i)); err != nil || found != (want != nil) || !bytes.Equal(got, want) {
			t.Errorf("key %d is %.200q, %v, %v", i, got, found, err)
		}
	}
	pinned.Open(t).Check("sum", fmt.Append(nil, d.Sum(0, SumLeaves)))
}

// initials describes a record by its first byte. Other heads than the stored ones show that a table has none.
type initials string

func (initials) Tags(_, _ []byte) uint32 { return 1 }

func (i initials) AppendHead(dst, _, value []byte) []byte { return append(append(dst, i...), value[0]) }

// A table with heads, and tallies in the manifest and in the log.
func TestPinned030Files(t *testing.T) {
	d := openPinned(t, "heads.json", func() map[string][]byte {
		disk := vfs.NewMem()
		d, err := Open("db", Options{FS: disk, Compression: "s2", Heads: initials("stored ")})
		if err != nil {
			t.Fatal(err)
		}
		defer d.Close()
		set := func(i int) error {
			var b Batch
			b.SetSum(pinnedKey(0, i), bytes.Repeat(pinnedValue(i), 10), 5)
			b.Tally((&tally.Row{tally.Check: 5, 1: int64(i + 1)}).Append(nil, 4*i)) // the slot of the key
			_, err := d.Apply(&b)
			return err
		}
		if err := errors.Join(set(0), set(1), d.Flush(), set(2), d.Commit()); err != nil {
			t.Fatal(err)
		}
		return pinnedFiles(t, disk)
	})
	defer d.Close()
	heads, err := d.NewHeadIter(IterOptions{}, initials("computed "), 1)
	if err != nil {
		t.Fatal(err)
	}
	defer heads.Close()
	if !heads.First() || string(heads.Head()) != "stored a" {
		t.Error("the table has no head")
	}
	for i := range 3 {
		got, _, err := d.Get(nil, pinnedKey(0, i))
		if row, exact := d.Tally(4 * i); err != nil || !bytes.Equal(got, bytes.Repeat(pinnedValue(i), 10)) || !exact || row[1] != int64(i+1) {
			t.Errorf("key %d is %.20q, %v; its tally is %v, exact: %v", i, got, err, row, exact)
		}
	}
}

// A table with references, a value table that has inherited its origin, and a manifest that releases values.
func TestPinned050Files(t *testing.T) {
	d := openPinned(t, "values.json", func() map[string][]byte {
		disk := vfs.NewMem()
		d, err := Open("db", Options{FS: disk, Heads: initials("stored ")})
		must(t, err)
		d.SeparateIf(func(_, _ []byte) bool { return true })
		for _, keys := range [][]int{{0, 1, 2}, {1, 3}} {
			for _, i := range keys {
				mustSet(t, d, string(pinnedKey(0, i)), string(pinnedValue(i)))
			}
			must(t, d.Compact())
		}
		must(t, d.Close())
		return pinnedFiles(t, disk)
	})
	defer d.Close()
	for i := range 4 {
		got, _, err := d.Get(nil, pinnedKey(0, i))
		if head, _ := d.GetHead(nil, pinnedKey(0, i), true); err != nil || !bytes.Equal(got, pinnedValue(i)) || string(head) != "stored "+string(got[:1]) {
			t.Errorf("key %d is %.20q with the head %q, %v", i, got, head, err)
		}
	}
	must(t, auditValues(d))
}
