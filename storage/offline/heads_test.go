package offline

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"kvstore/storage"
	"kvstore/storage/internal/wal"
	"kvstore/storage/sstable"
	"kvstore/storage/tally"
	"kvstore/storage/vfs"
)

// firstBytes describes a record by the beginning of its value.
type firstBytes struct{}

func (firstBytes) AppendHead(dst, _, value []byte) []byte { return append(dst, value[:4]...) }

func (firstBytes) Tags(_, _ []byte) uint32 { return 1 }

const talliedKeys = 10

// buildWithHeads returns a store with heads in a table, and tallies in the manifest and in the log. The keys
// are four in each slot.
func buildWithHeads(t *testing.T) (*vfs.Mem, map[int]string) {
	disk, now := vfs.NewMem(), map[int]string{}
	o := small(disk)
	o.Heads = firstBytes{}
	db, err := storage.Open(dir, o)
	must(t, err)
	for i := range talliedKeys {
		now[i] = fmt.Sprint(i, strings.Repeat("v", 500))
		_, err := db.SetTallied(keyOf(i), []byte(now[i]), 1<<i, (&tally.Row{1 << i, 1}).Append(nil, i/4))
		if must(t, errors.Join(err, db.Sync())); i == 5 {
			must(t, db.Flush())
		}
	}
	must(t, db.Close())
	if _, bad := check(t, disk); len(bad) > 0 {
		t.Fatalf("an intact store: %q", bad)
	}
	return disk, now
}

// headsAndTally returns the number of heads, and the tally of the second slot.
func headsAndTally(t *testing.T, disk *vfs.Mem) (heads int, keys int64, exact bool) {
	db, err := storage.Open(dir, small(disk.Clone()))
	must(t, err)
	it, err := db.NewHeadIter(storage.IterOptions{Left: true}, firstBytes{}, 0)
	must(t, err)
	for ok := it.First(); ok && len(it.Head()) == 4; ok = it.Next() {
		heads++
	}
	row, exact := db.Tally(1)
	must(t, errors.Join(it.Close(), db.Close()))
	return heads, row[1], exact
}

func TestDamagedHeadsLoseNothing(t *testing.T) {
	disk, now := buildWithHeads(t)
	name := files(t, disk, ".sst")[0]
	f, size, err := vfs.NewPool(disk.Clone(), 1).Open(name)
	must(t, err)
	r, err := sstable.Open(f, size, sstable.ReaderOptions{})
	must(t, err)
	must(t, r.Blocks(func(b *sstable.BlockInfo) error {
		if b.Kind != "heads" {
			return nil
		}
		return disk.Flip(name, int64(b.Offset)+20, 1)
	}))
	for _, damaged := range []int{1, 0} {
		if _, bad := check(t, disk); len(bad) != damaged {
			t.Errorf("check finds %q, want %d", bad, damaged)
		}
		if heads, keys, exact := headsAndTally(t, disk); heads != talliedKeys || keys != 4 || !exact {
			t.Errorf("%d heads, a tally of %d, exact: %v", heads, keys, exact)
		}
		report, err := Repair(t.Context(), disk, dir, Options{})
		if must(t, err); len(report.Lost) > 0 || readAll(t, disk, now) > 0 {
			t.Errorf("the repair loses records: %v", report)
		}
	}
}

func TestTalliesAfterARepairAreNotExact(t *testing.T) {
	for _, kind := range []string{".log", "MANIFEST-"} {
		disk, _ := buildWithHeads(t)
		must(t, disk.Flip(files(t, disk, kind)[0], wal.HeaderSize+wal.RecordHeaderSize+1, 1))
		_, err := Repair(t.Context(), disk, dir, Options{Forget: true})
		must(t, err)
		if _, _, exact := headsAndTally(t, disk); exact {
			t.Errorf("exact after damage to %s", kind)
		}
	}
}
