package storage

import (
	"errors"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/storage/jobs"
	"kvstore/storage/sstable"
	"kvstore/storage/vfs"
)

const interleavedTables, valuesPerTable = maxSilent + 2, 10

// interleaved returns a disk with value tables whose keys interleave.
func interleaved(t *testing.T) (disk *vfs.Mem, now map[string]string, tables []*table) {
	disk, now = vfs.NewMem(), map[string]string{}
	db := openWith(t, disk, nil)
	db.SeparateIf(fromOneKB)
	r := rand.New(rand.NewPCG(1, 2))
	for first := range interleavedTables {
		for i := range valuesPerTable {
			k := string(numbered(first + i*interleavedTables))
			now[k] = string(noise(r, longSize))
			mustSet(t, db, k, now[k])
		}
		must(t, db.Flush())
	}
	tables = db.state.Load().version.values
	must(t, db.Close())
	return disk, now, tables
}

func openWith(t *testing.T, disk vfs.FS, board *jobs.Board) *DB {
	o := reclaimOptions(disk, SyncNever)
	o.Jobs, o.Compression = board, "none" // so each value has a block of its own
	db, err := Open("/db", o)
	must(t, err)
	return db
}

func unreadableKeys(t *testing.T, db *DB, now map[string]string) (n int) {
	t.Helper()
	for k, want := range now {
		if got, _, err := db.Get(nil, []byte(k)); IsCorrupt(err) {
			n++
		} else if string(got) != want {
			t.Errorf("%x is %.10q, %v", k, got, err)
		}
	}
	return n
}

func TestLostValuesCostOnlyTheirKeys(t *testing.T) {
	flipped := func(disk *vfs.Mem, name string, at int64) error { return disk.Flip(name, at, 0) }
	emptied := func(disk *vfs.Mem, name string, _ int64) error { return vfs.WriteFile(disk, name, nil) }
	for name, c := range map[string]struct {
		damage    func(disk *vfs.Mem, name string, at int64) error
		beforeEnd int64
		lost      int
	}{
		"a bit of a value":       {flipped, 3 * longSize, 1},
		"a bit of the footer":    {flipped, 20, 0},
		"a sector of a value":    {(*vfs.Mem).Spoil, 3 * longSize, 1},
		"a sector of the footer": {(*vfs.Mem).Spoil, 20, 0},
		"all of the file":        {emptied, 0, valuesPerTable},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				disk, now, tables := interleaved(t)
				must(t, c.damage(disk, "/db/"+tableName(tables[3].Number), tables[3].Size-c.beforeEnd))
				db := openWith(t, disk, nil)
				must(t, errors.Join(db.Scrub(t.Context()), db.Compact(), db.Close()))
				db = openWith(t, disk, nil)
				defer db.Close()
				lost := db.LostValues(nil, []byte{0xff})
				if n := unreadableKeys(t, db, now); n != c.lost || len(lost) != c.lost {
					t.Fatalf("%d keys are unreadable and %d listed, want %d", n, len(lost), c.lost)
				}
				if n := len(headsOf(t, db, IterOptions{}, 0)); n != len(now) {
					t.Errorf("%d of %d keys have heads", n, len(now))
				}
				if c.lost == 0 {
					return
				}
				mustSet(t, db, string(lost[0].Key), now[string(lost[0].Key)])
				must(t, db.ClearReplaced(db.LostValues(nil, []byte{0xff})))
				if n := unreadableKeys(t, db, now); n != c.lost-1 || len(db.Lost()) != n {
					t.Errorf("after one write %d keys are unreadable, and %d lost", n, len(db.Lost()))
				}
			})
		})
	}
}

// A reference names the block of its value, so a damaged index hides nothing from reads.
func TestSalvageKeepsEveryReadableValue(t *testing.T) {
	for name, damaged := range map[string]map[string][]int{
		"the first index":          {"partition": {0}},
		"a later index":            {"partition": {1}},
		"all indexes and 2 values": {"partition": {0, 1, 2}, "data": {5, 128}},
	} {
		t.Run(name, func(t *testing.T) {
			disk, now, r := vfs.NewMem(), map[string]string{}, rand.New(rand.NewPCG(1, 2))
			o := reclaimOptions(disk, SyncNever)
			o.MemtableSize, o.TableSize, o.Compression = 16<<20, 16<<20, "none"
			db, err := Open("/db", o)
			must(t, err)
			defer db.Close()
			db.SeparateIf(fromOneKB)
			for i := range 300 {
				k := string(numbered(i))
				now[k] = string(noise(r, longSize))
				mustSet(t, db, k, now[k])
			}
			must(t, db.Flush())
			apart, offsets := db.state.Load().version.values[0], map[string][]int64{}
			must(t, apart.reader.Blocks(func(b *sstable.BlockInfo) error {
				offsets[b.Kind] = append(offsets[b.Kind], int64(b.Offset))
				return nil
			}))
			for kind, blocks := range damaged {
				for _, i := range blocks {
					must(t, disk.Flip("/db/"+tableName(apart.Number), offsets[kind][i], 0))
				}
			}
			must(t, db.Scrub(t.Context()))
			if n, want := unreadableKeys(t, db, now), len(damaged["data"]); n != want || len(db.Lost()) != want {
				t.Errorf("%d keys are unreadable and %d lost, want %d", n, len(db.Lost()), want)
			}
			if !db.hasLeftTree(apart.Number) {
				t.Error("the damaged table is still in use")
			}
		})
	}
}

func TestAFailedDiskLosesNoTable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, now, tables := interleaved(t)
		var fails atomic.Bool
		faulty := &vfs.Faulty{FS: disk, Inject: func(op vfs.Op, name string) error {
			for _, apart := range tables {
				if fails.Load() && op == vfs.OpRead && strings.HasSuffix(name, tableName(apart.Number)) {
					return syscall.EIO
				}
			}
			return nil
		}}
		fails.Store(true)
		if _, err := Open("/db", reclaimOptions(faulty, SyncNever)); !errors.Is(err, vfs.ErrDiskFailed) {
			t.Fatalf("Open returns %v", err)
		}
		fails.Store(false)
		var board jobs.Board
		db := openWith(t, faulty, &board)
		defer db.Close()
		fails.Store(true)
		unreadableKeys(t, db, now)
		if time.Sleep(jobs.Patience / 2); len(board.Failing()) > 0 {
			t.Error("a short failure is reported")
		}
		time.Sleep(jobs.Patience)
		if f := board.Failing(); len(f) != 1 || !errors.Is(f[0].Err, vfs.ErrDiskFailed) {
			t.Errorf("the failing jobs are %v", f)
		}
		fails.Store(false)
		time.Sleep(5 * salvageRetry)
		if n := unreadableKeys(t, db, now); n > 0 || len(board.Failing()) > 0 {
			t.Errorf("afterwards %d keys are unreadable, and these jobs fail: %v", n, board.Failing())
		}
	})
}

// A backup reads the links of a checkpoint as plain files.
func TestReadErrorOfAnotherReaderIsDamage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, _, tables := interleaved(t)
		db, name := openWith(t, disk, nil), "/db/"+tableName(tables[0].Number)
		defer db.Close()
		must(t, disk.Spoil(name, 100))
		_, err := vfs.ReadFile(disk, name)
		db.NoteDamage(err)
		if must(t, db.AwaitSalvaged(t.Context())); len(db.Lost()) != 1 {
			t.Errorf("after %v, %d ranges are lost", err, len(db.Lost()))
		}
	})
}

// On a full disk the keys are unreadable, but not absent, until the tables can be rewritten.
func TestDamagedFootersCostNoKey(t *testing.T) {
	for _, isFull := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			disk, now, _ := interleaved(t)
			files, err := listFiles(disk, "/db")
			must(t, err)
			for _, n := range files.tables {
				info, err := disk.Stat("/db/" + tableName(n))
				must(t, errors.Join(err, disk.Flip("/db/"+tableName(n), info.Size-20, 0)))
			}
			fullUntil := time.Now().Add(time.Minute)
			db := openWith(t, &vfs.Faulty{FS: disk, Inject: func(op vfs.Op, name string) error {
				writesTable := op == vfs.OpWrite && strings.HasSuffix(name, ".sst")
				if isFull && writesTable && time.Now().Before(fullUntil) {
					return syscall.ENOSPC
				}
				return nil
			}}, nil)
			defer db.Close()
			if isFull {
				unreadableKeys(t, db, now)
				time.Sleep(2 * time.Minute)
			}
			if n := unreadableKeys(t, db, now); n > 0 || len(db.Lost()) > 0 {
				t.Errorf("%d keys are unreadable, and %d ranges lost", n, len(db.Lost()))
			}
		})
	}
}
