package offline

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"kvstore/storage"
	"kvstore/storage/manifest"
	"kvstore/storage/vfs"
)

type noHeads struct{}

func (noHeads) AppendHead(dst, _, _ []byte) []byte { return dst }
func (noHeads) Tags(_, _ []byte) uint32            { return 1 }

// buildApart creates a store whose value tables have values that were deleted, and whose deletions are gone. It
// returns the name of one of these tables.
func buildApart(t *testing.T) (disk *vfs.Mem, now map[int]string, apart string) {
	disk, now = vfs.NewMem(), map[int]string{}
	o := small(disk)
	o.Heads, o.L0Trigger, o.TableSize = noHeads{}, 1, 1<<20
	db, err := storage.Open(dir, o)
	must(t, err)
	db.SeparateIf(func(_, value []byte) bool { return len(value) > 5 })
	for i := range keys {
		now[i] = []string{"short", fmt.Sprint("the value of ", i)}[min(i%3, 1)]
		_, err := db.Set(keyOf(i), []byte(now[i]))
		must(t, err)
	}
	must(t, db.Compact())
	state, err := manifest.Load(disk, dir)
	must(t, err)
	var content []byte
	for n, table := range state.Tables {
		if table.Level == manifest.ValueLevel {
			apart = dir + "/" + storage.TableName(n)
			content, err = vfs.ReadFile(disk, apart)
			must(t, err)
		}
	}
	for i := 1; i < keys; i += 30 {
		_, err := db.Delete(keyOf(i))
		must(t, err)
		delete(now, i)
	}
	must(t, db.Compact())
	must(t, db.Close())
	must(t, vfs.WriteFile(disk, apart, content)) // as if the engine had crashed before it removed the file
	state, err = manifest.Load(disk, dir)
	must(t, err)
	for n, table := range state.Tables {
		if table.Level == manifest.ValueLevel {
			apart = dir + "/" + storage.TableName(n)
		}
	}
	return disk, now, apart
}

func TestRebuildPutsValuesBack(t *testing.T) {
	disk, now, _ := buildApart(t)
	if s, bad := check(t, disk); s.Damaged > 0 {
		t.Fatal(bad)
	}
	must(t, disk.Remove(files(t, disk, "MANIFEST-")[0]))
	_, err := Repair(t.Context(), disk, dir, Options{Forget: true})
	if must(t, err); readAll(t, disk, now) > 0 {
		t.Error("keys are damaged")
	}
}

func TestCheckAndRepairValueTable(t *testing.T) {
	disk, now, apart := buildApart(t)
	content, err := vfs.ReadFile(disk, apart)
	must(t, err)
	content[len(content)/2]++
	must(t, vfs.WriteFile(disk, apart, content))
	if _, bad := check(t, disk); len(bad) != 1 || !strings.Contains(bad[0], apart) {
		t.Errorf("the check finds %q", bad)
	}
	_, err = Repair(t.Context(), disk, dir, Options{})
	must(t, err)
	if s, bad := check(t, disk); s.Damaged > 0 || s.Lost != readAll(t, disk, now) {
		t.Errorf("after the repair: %+v, %q", s, bad)
	}
	if n := readAll(t, disk, now); n == 0 || n > keys/10 {
		t.Errorf("%d keys are damaged", n)
	}
}

func TestMissingTableCostsOnlyItsKeys(t *testing.T) {
	disk, now, apart := buildApart(t)
	before, err := manifest.Load(disk, dir)
	must(t, err)
	must(t, disk.Remove(apart))
	_, err = Repair(t.Context(), disk, dir, Options{})
	must(t, err)
	for n, table := range before.Tables {
		if dir+"/"+storage.TableName(n) != apart {
			continue
		}
		if lost := readAll(t, disk, now); lost != int(table.Entries) {
			t.Errorf("%d keys are lost with a table of %d", lost, table.Entries)
		}
	}
}

// The device fails from some read of a rebuild on. The repair must fail, and lose nothing for the next one.
func TestRebuildDropsNoTableInAnOutage(t *testing.T) {
	sound, now, _ := buildApart(t)
	must(t, sound.Remove(files(t, sound, "MANIFEST-")[0]))
	for good := int64(0); ; good += 2 {
		disk := sound.Clone()
		var reads atomic.Int64
		device := &vfs.Faulty{FS: disk, Inject: func(op vfs.Op, _ string) error {
			if op == vfs.OpRead && reads.Add(1) > good {
				return syscall.EIO
			}
			return nil
		}}
		d, err := open(device, dir)
		must(t, err)
		r := &repair{directory: d, result: &Report{}, next: d.files.Last + 1}
		err = r.rebuild(manifest.NewState())
		if must(t, d.close()); err == nil && reads.Load() <= good {
			return
		} else if !errors.Is(err, vfs.ErrDiskFailed) {
			t.Fatalf("after %d reads: %v, %q", good, err, r.result.Steps)
		}
		_, err = Repair(t.Context(), disk, dir, Options{Forget: true})
		if must(t, err); readAll(t, disk, now) > 0 {
			t.Fatalf("after %d reads: keys are damaged", good)
		}
	}
}
