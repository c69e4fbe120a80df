package offline

import (
	"bytes"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"kvstore/storage"
	"kvstore/storage/internal/wal"
	"kvstore/storage/vfs"
)

// buildPatched returns a store whose log has a record for each of five versions of some keys, and the offsets
// of these records.
func buildPatched(t *testing.T) (disk *vfs.Mem, now map[int]string, log string, offsets []int64) {
	disk, now = vfs.NewMem(), map[int]string{}
	db, err := storage.Open(dir, small(disk))
	must(t, err)
	db.PatchIf(func(_, _ []byte) bool { return true })
	for version := range 5 {
		for i := range 10 {
			now[i] = fmt.Sprint(version, strings.Repeat("0123456789", 20), i)
			_, err := db.Set(keyOf(i), []byte(now[i]))
			must(t, err)
		}
		must(t, db.Sync())
	}
	must(t, db.Close())
	log = files(t, disk, ".log")[0]
	must(t, wal.Salvage(disk, log, numberOf(t, log), func(p *wal.Piece) error {
		offsets = append(offsets, p.Offset)
		return nil
	}))
	return disk, now, log, offsets
}

func numberOf(t *testing.T, log string) uint64 {
	number, err := strconv.ParseUint(strings.TrimSuffix(filepath.Base(log), ".log"), 10, 64)
	must(t, err)
	return number
}

func TestPatchesAfterDamageAreLost(t *testing.T) {
	disk, now, _, _ := buildPatched(t)
	if _, bad := check(t, disk); len(bad) > 0 || readAll(t, disk, now) > 0 {
		t.Fatalf("an intact log: %q", bad)
	}
	for damaged, lost := range []string{"lost 50 operations", "lost 40 operations", "lost 30 operations"} {
		disk, now, log, offsets := buildPatched(t)
		damageFile(t, disk, log, func(b []byte) []byte { b[offsets[damaged]+wal.RecordHeaderSize+5]++; return b })
		report, err := Repair(t.Context(), disk, dir, Options{})
		if must(t, err); !strings.Contains(fmt.Sprint(report), lost) {
			t.Errorf("damage in record %d: %v", damaged, report)
		}
		if _, bad := check(t, disk); len(bad) > 0 || readAll(t, disk, now) == 0 {
			t.Errorf("after the repair of record %d: %q", damaged, bad)
		}
	}
}

// The records are intact, so only the checksum of the patch can tell.
func TestPatchWithoutItsBase(t *testing.T) {
	disk, now, log, _ := buildPatched(t)
	other := bytes.Repeat([]byte("other "), 30)
	must(t, disk.Remove(log))
	w, err := wal.Create(disk, log, numberOf(t, log), 0)
	must(t, err)
	must(t, w.Write(wal.AppendOp(wal.Begin(nil), wal.OpPatch, keyOf(0), wal.AppendPatch(nil, other, other)), wal.FormatOps, 1, 0))
	must(t, w.Close())
	if _, bad := check(t, disk); len(bad) != 1 || !strings.Contains(bad[0], wal.ErrPatch.Error()) {
		t.Errorf("check: %q", bad)
	}
	if _, err := storage.Open(dir, small(disk)); !storage.IsCorrupt(err) {
		t.Fatalf("open: %v", err)
	}
	_, err = Repair(t.Context(), disk, dir, Options{})
	if must(t, err); readAll(t, disk, now) < len(now) {
		t.Error("lost keys are read")
	}
}
