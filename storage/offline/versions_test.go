package offline

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"maps"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"kvstore/storage"
	"kvstore/storage/internal/wal"
	"kvstore/storage/sstable"
	"kvstore/storage/vfs"
)

func castagnoli(b []byte) uint32 { return crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)) }

// content returns all files of the store by name, except the lock file, which contains a process
// id.
func content(t *testing.T, disk vfs.FS) map[string]string {
	t.Helper()
	names, err := disk.List(dir)
	must(t, err)
	all := map[string]string{}
	for _, n := range names {
		if n == storage.LockName || n == storage.QuarantineName {
			continue
		}
		data, err := vfs.ReadFile(disk, filepath.Join(dir, n))
		must(t, err)
		all[n] = string(data)
	}
	return all
}

// appendRecord appends an intact record with a payload of a newer release to a log or manifest.
func appendRecord(format uint8, payload ...byte) func(t *testing.T, name string, b []byte) []byte {
	return func(t *testing.T, name string, b []byte) []byte {
		t.Helper()
		number, err := strconv.ParseUint(strings.Trim(filepath.Base(name), "MANIFEST-.log"), 10, 64)
		must(t, err)
		disk := vfs.NewMem()
		must(t, vfs.WriteFile(disk, "/whole", b))
		r, err := wal.Open(disk, "/whole")
		must(t, err)
		next := uint64(1)
		for {
			record, err := r.Next()
			if err != nil {
				break
			}
			next = record.First + 1
			if strings.HasSuffix(name, ".log") {
				n, _ := countOps(record.Payload)
				next = record.First + n
			}
		}
		whole := b[:r.Offset()]
		must(t, r.Close())
		w, err := wal.Create(disk, "/more", number, 0)
		must(t, err)
		must(t, w.Write(append(wal.Begin(nil), payload...), format, next, next-1))
		must(t, w.Close())
		more, err := vfs.ReadFile(disk, "/more")
		must(t, err)
		return append(whole, more[wal.HeaderSize:]...)
	}
}

// TestNewerFilesAreUnchanged replaces one file at a time by one of a newer release. It must not
// count as damaged: the engine must not open, Check must report the version, and Repair must change
// nothing.
func TestNewerFilesAreUnchanged(t *testing.T) {
	whole, _ := build(t)
	tables, logs, manifests := files(t, whole, ".sst"), files(t, whole, ".log"), files(t, whole, "MANIFEST-")
	for _, c := range []struct {
		name   string
		file   string
		change func(t *testing.T, name string, b []byte) []byte
		want   string
	}{
		{"log", logs[0], func(_ *testing.T, _ string, b []byte) []byte {
			b[7]++ // the version in the magic
			binary.LittleEndian.PutUint32(b[28:], castagnoli(b[:28]))
			return b
		}, "log format 2"},
		{"log: record", logs[0], appendRecord(wal.FormatOps+1, 1, 2, 3), "record format 2 at offset"},
		{"log: operation", logs[0], appendRecord(wal.FormatOps, 77, 1, 1), "operation kind 77 in the record at offset"},
		{"manifest: record", manifests[0], appendRecord(3, 1, 2, 3), "edit format 3 at offset"},
		{"manifest: field", manifests[0], appendRecord(2, 99, 1), "field 99 of the edit at offset"},
		{"manifest: state of the store", manifests[0], appendRecord(2, 18, 3), "field 18 of the edit at offset"},
		{"table", tables[0], func(_ *testing.T, _ string, b []byte) []byte {
			footer := b[len(b)-52:]
			binary.LittleEndian.PutUint32(footer[36:], 4)
			binary.LittleEndian.PutUint32(footer[40:], castagnoli(footer[:40]))
			return b
		}, "table format 4"},
	} {
		t.Run(c.name, func(t *testing.T) {
			disk := whole.Clone()
			damageFile(t, disk, c.file, func(b []byte) []byte { return c.change(t, c.file, b) })
			before := content(t, disk)
			wantNewer := func(what string, err error) {
				t.Helper()
				if !storage.IsNewer(err) || storage.IsCorrupt(err) || !strings.Contains(err.Error(), c.want) {
					t.Errorf("%s: %v, want %s", what, err, c.want)
				}
				after := content(t, disk)
				if _, there := after[filepath.Base(c.file)]; !there || !maps.Equal(before, after) {
					t.Errorf("%s has changed the directory", what)
				}
			}
			wantNewer("CheckVersions", CheckVersions(disk, dir))
			_, err := Repair(t.Context(), disk, dir, Options{Forget: true})
			wantNewer("Repair", err)
			var found []string
			s, err := Check(disk, dir, func(f File) {
				if f.Newer != nil {
					found = append(found, f.Name)
				}
			})
			must(t, err)
			if s.Newer != 1 || s.Damaged != 0 || len(found) != 1 || found[0] != filepath.Base(c.file) {
				t.Errorf("Check finds %+v, %q", s, found)
			}
			_, err = storage.Open(dir, small(disk))
			if !storage.IsNewer(err) || storage.IsCorrupt(err) {
				t.Errorf("Open: %v", err)
			}
			if now := content(t, disk)[filepath.Base(c.file)]; now != before[filepath.Base(c.file)] {
				t.Error("Open has changed the file")
			}
		})
	}
}

// TestNewerCompressionIsNotDamage checks that a table with an unknown compression opens, and that
// its unreadable block is not dropped.
func TestNewerCompressionIsNotDamage(t *testing.T) {
	disk, _ := build(t)
	name := files(t, disk, ".sst")[0]
	f, err := disk.Open(name)
	must(t, err)
	size, err := f.Size()
	must(t, err)
	r, err := sstable.Open(f, size, sstable.ReaderOptions{Name: name})
	must(t, err)
	var block sstable.BlockInfo
	must(t, r.Blocks(func(b *sstable.BlockInfo) error {
		if b.Kind == "data" && block.Stored == 0 {
			block = *b
		}
		return nil
	}))
	must(t, r.Close())
	damageFile(t, disk, name, func(b []byte) []byte {
		sealed := b[block.Offset:][:block.Stored]
		n := len(sealed) - 9
		sealed[n] = 200
		binary.LittleEndian.PutUint32(sealed[n+5:], crc32.Update(uint32(block.Offset), crc32.MakeTable(crc32.Castagnoli), sealed[:n+5]))
		return b
	})
	before, err := vfs.ReadFile(disk, name)
	must(t, err)
	s, err := Check(disk, dir, func(File) {})
	must(t, err)
	if s.Newer != 1 || s.Damaged != 0 {
		t.Errorf("Check finds %+v", s)
	}
	if _, err := Repair(t.Context(), disk, dir, Options{}); !storage.IsNewer(err) {
		t.Errorf("Repair: %v", err)
	}
	if after, err := vfs.ReadFile(disk, name); err != nil || !bytes.Equal(before, after) {
		t.Errorf("the table has changed: %v", err)
	}
}
