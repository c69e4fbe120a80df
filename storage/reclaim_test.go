package storage

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/storage/key"
	"kvstore/storage/vfs"
	"kvstore/tests/need"
)

// reclaimOptions returns options for tables of 64 KiB and more.
func reclaimOptions(fs vfs.FS, policy SyncPolicy) Options {
	return Options{FS: fs, Fsync: policy, MemtableSize: 64 << 10, TableSize: 32 << 10, LevelSize: 256 << 10, CacheSize: 1 << 20, Reserve: 64 << 10, CompactionWorkers: 1, Heads: testHeads{}}
}

func numbered(n int) []byte {
	return key.AppendUser(nil, uint64(n)*0x9e3779b97f4a7c15>>2, 0, fmt.Appendf(nil, "key%d", n))
}

// noise returns an incompressible value.
func noise(r *rand.Rand, size int) []byte {
	v := make([]byte, size)
	for i := range v {
		v[i] = byte(r.Uint32())
	}
	return v
}

// fillWith writes values of the given size. Half of them are merged below level 0.
func fillWith(t *testing.T, db *DB, values, size int) {
	t.Helper()
	r := rand.New(rand.NewPCG(1, uint64(size)))
	for n := range values {
		_, err := db.Set(numbered(n), noise(r, size))
		must(t, err)
		must(t, db.Commit())
		if n == values/2 {
			must(t, db.Compact())
		}
	}
}

// TestDeletionsFreeSpace replaces large values by small records, as a deletion in a cluster does.
// The space must become free without another write, and then the engine must become idle.
func TestDeletionsFreeSpace(t *testing.T) {
	need.Long(t)
	need.NoRace(t)
	for _, policy := range []SyncPolicy{SyncEverySecond, SyncAlways, SyncNever} {
		for _, size := range []int{100, 1000, 30_000} {
			t.Run(fmt.Sprintf("%v, %d bytes", policy, size), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					var calls atomic.Int64
					disk := vfs.NewMem()
					db, err := Open("/db", reclaimOptions(&vfs.Faulty{FS: disk, Inject: func(op vfs.Op, name string) error {
						if op != vfs.OpFree {
							calls.Add(1)
						}
						return nil
					}}, policy))
					must(t, err)
					values := 2_000_000 / size
					fillWith(t, db, values, size)
					for n := range values {
						_, err := db.Set(numbered(n), []byte("gone"))
						must(t, err)
					}
					must(t, db.Commit())
					time.Sleep(10 * time.Second)
					left := int64(0)
					for _, l := range db.Metrics().Levels {
						left += l.Bytes
					}
					if most := int64(values)*60 + 10_000; left > most {
						t.Errorf("the tables have %d bytes, want at most %d", left, most)
					}
					for n := range values {
						if v, found, err := db.Get(nil, numbered(n)); string(v) != "gone" || !found || err != nil {
							t.Fatalf("key %d is %.10q, %v, %v", n, v, found, err)
						}
					}
					time.Sleep(2 * patience) // the last tables may wait so long
					before := calls.Load()
					time.Sleep(time.Hour)
					if n := calls.Load() - before; n != 0 {
						t.Errorf("an idle engine called the file system %d times", n)
					}
					must(t, db.Close())
				})
			})
		}
	}
}

// Small writes, such as the marks of comparisons, keep the engine busy without causing a compaction. Values
// that are only overwritten wait for one all the same: a rewrite would cost busy writers a tenth of their speed.
func TestDeletionsFreeSpaceBesideSmallWrites(t *testing.T) {
	for _, deletes := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			o := reclaimOptions(vfs.NewMem(), SyncEverySecond)
			o.MemtableSize = 8 << 20
			db, err := Open("/db", o)
			must(t, err)
			fillWith(t, db, 100, 30_000)
			must(t, db.Flush())
			writeSmall := func(seconds int) {
				for range seconds * 2 * idleRate {
					_, err := db.Set(numbered(-1), nil)
					must(t, errors.Join(err, db.Commit()))
					time.Sleep(time.Second / (2 * idleRate))
				}
			}
			writeSmall(3)
			for n := range 100 {
				if deletes {
					_, err = db.Delete(numbered(n))
				} else {
					_, err = db.Set(numbered(n), make([]byte, 30_000))
				}
				must(t, err)
			}
			writeSmall(40)
			var stored int64
			for _, l := range db.Metrics().Levels {
				stored += int64(l.Bytes)
			}
			if isFreed := stored < 10_000; isFreed != deletes {
				t.Errorf("the tables have %d bytes; the values were deleted: %v", stored, deletes)
			}
			must(t, db.Close())
		})
	}
}

// TestReclaimAfterRestart kills the engine before it has reclaimed any space.
func TestReclaimAfterRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		db, err := Open("/db", reclaimOptions(disk.View(), SyncEverySecond))
		must(t, err)
		fillWith(t, db, 300, 5000)
		for n := range 300 {
			_, err := db.Set(numbered(n), []byte("gone"))
			must(t, err)
		}
		must(t, db.Commit())
		disk.Kill()
		_ = db.Close() // its disk is gone
		db, err = Open("/db", reclaimOptions(disk, SyncEverySecond))
		must(t, err)
		time.Sleep(10 * time.Second)
		if left, _ := tableBytes(t, disk, "/db"); left > 3*minReserve+50_000 {
			t.Errorf("all files have %d bytes", left)
		}
		must(t, db.Close())
	})
}

// TestNewKeysCauseNoRewrite repeatedly writes new keys, which replace nothing.
func TestNewKeysCauseNoRewrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db, err := Open("/db", reclaimOptions(vfs.NewMem(), SyncEverySecond))
		must(t, err)
		fillWith(t, db, 1000, 1000)
		must(t, db.Compact())
		before := db.Metrics().CompactionWritten
		for n := range 100 {
			_, err := db.Set(numbered(1000+n), []byte("new"))
			must(t, err)
			time.Sleep(time.Second)
		}
		if n := db.Metrics().CompactionWritten - before; n != 0 {
			t.Errorf("%d bytes were written again", n)
		}
		must(t, db.Close())
	})
}

// TestReclaimOnFullDisk fills a disk and deletes a part of the keys, or all. Writes must be
// accepted again soon, whatever the size of the values.
func TestReclaimOnFullDisk(t *testing.T) {
	need.Long(t)
	need.NoRace(t)
	for _, capacity := range []int64{6 << 20} {
		for _, size := range []int{100, 1000, 20_000} {
			for _, every := range []int{1, 2} {
				t.Run(fmt.Sprintf("%d bytes, values of %d, every %d deleted", capacity, size, every), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) { fillAndDelete(t, capacity, size, every, nil) })
				})
			}
		}
	}
}

func fillAndDelete(t *testing.T, capacity int64, size, every int, separates func(key, value []byte) bool) {
	disk := vfs.NewMem()
	db, err := Open("/db", reclaimOptions(disk, SyncEverySecond))
	must(t, err)
	db.SeparateIf(separates)
	synctest.Wait() // for the reserve
	disk.SetCapacity(capacity)
	defer db.Close() // a bubble waits for the engine's goroutines
	r := rand.New(rand.NewPCG(uint64(capacity), uint64(size)))
	values := 0
	for refused := 0; refused < 5; {
		_, err := db.Set(numbered(values), noise(r, size))
		if err == nil {
			values++
			err = db.Commit()
		}
		if err != nil {
			if !errors.Is(err, ErrFull) {
				t.Fatal(err)
			}
			refused++
			time.Sleep(retryInterval / 5)
		}
		if values%100 == 0 {
			time.Sleep(10 * time.Millisecond)
		}
	}
	synctest.Wait()
	full := disk.Used()
	began := time.Now()
	for n := 0; n < values; n += every {
		for {
			_, err := db.SetUrgent(numbered(n), []byte("gone"), 0)
			if err == nil {
				err = db.Commit()
			}
			if err == nil {
				break
			}
			// The reserve is used up now, and returns with the space of the deleted values.
			if time.Sleep(retryInterval / 10); !errors.Is(err, ErrFull) || time.Since(began) > time.Minute {
				t.Fatalf("key %d of %d cannot be deleted: %v", n, values, err)
			}
		}
	}
	time.Sleep(10 * time.Second)
	for n := range 40 {
		_, err := db.Set([]byte("new"), noise(r, size))
		if err == nil {
			err = db.Commit()
		}
		if err != nil {
			t.Fatalf("write %d after the deletion of %d values: %v; %d of %d bytes are used, %d were", n, values, err, disk.Used(), capacity, full)
		}
		time.Sleep(retryInterval / 20)
	}
	for n := range values {
		v, found, err := db.Get(nil, numbered(n))
		if err != nil || !found || (n%every == 0) != (string(v) == "gone") {
			t.Fatalf("key %d is %.10q, %v, %v", n, v, found, err)
		}
	}
}

// TestDropRangeOnFullDisk deletes all data at once, as a node does with a partition that has moved
// away.
func TestDropRangeOnFullDisk(t *testing.T) {
	need.Long(t)
	dropRangeOnFullDisk(t, func(*DB) {})
}

// TestDropRangeOnFullDiskWithFullLevel0 checks that the flush of the deletion does not wait for a
// compaction, because none runs on a full disk.
func TestDropRangeOnFullDiskWithFullLevel0(t *testing.T) {
	need.Long(t)
	dropRangeOnFullDisk(t, func(db *DB) {
		db.options.L0Stop = len(db.state.Load().version.levels[0])
		db.compactor.failed.Store(false) // as if the disk had become full between two compactions
		db.compactor.backoff.Store(nil)
	})
}

func dropRangeOnFullDisk(t *testing.T, whenFull func(*DB)) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		db, err := Open("/db", reclaimOptions(disk, SyncEverySecond))
		must(t, err)
		defer db.Close()
		synctest.Wait() // for the reserve
		disk.SetCapacity(6 << 20)
		r := rand.New(rand.NewPCG(1, 1))
		for n := 0; err == nil; n++ {
			if _, err = db.Set(numbered(n), noise(r, 1000)); err == nil {
				err = db.Commit()
			}
			if err != nil { // background work may still free some space
				time.Sleep(3 * retryInterval)
				err = db.WriteError()
			}
		}
		if !errors.Is(err, ErrFull) {
			t.Fatalf("the disk is not full: %v", err)
		}
		synctest.Wait()
		whenFull(db)
		must(t, db.DropRange(key.AppendToken(nil, 0), key.AppendToken(nil, 1<<62)))
		must(t, db.Commit())
		time.Sleep(5 * retryInterval)
		must(t, db.WriteError())
		if used := disk.Used(); used > 2<<20 {
			t.Errorf("%d bytes are used", used)
		}
	})
}

// TestMergeWaitsForSpace checks that the engine accepts writes as long as the disk does, even if a
// merge of level 0 would not fit. The merge must not start repeatedly.
func TestMergeWaitsForSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var tables atomic.Int64
		disk := vfs.NewMem()
		db, err := Open("/db", reclaimOptions(&vfs.Faulty{FS: disk, Inject: func(op vfs.Op, name string) error {
			if op == vfs.OpCreate && strings.HasSuffix(name, ".sst") {
				tables.Add(1)
			}
			return nil
		}}, SyncEverySecond))
		must(t, err)
		defer db.Close()
		fillWith(t, db, 3000, 1000)
		must(t, db.Compact())
		synctest.Wait()
		disk.SetCapacity(disk.Used() + 1<<20)
		r := rand.New(rand.NewPCG(2, 2))
		for n := range 600 {
			_, err := db.Set(numbered(3000+n), noise(r, 1000))
			must(t, err)
			must(t, db.Commit())
			time.Sleep(10 * time.Millisecond)
		}
		if n := db.Metrics().Levels[0].Tables; n < 4 {
			t.Fatalf("level 0 has %d tables: it was merged", n)
		}
		time.Sleep(time.Minute)
		before := tables.Load()
		time.Sleep(time.Hour)
		must(t, db.WriteError())
		if n := tables.Load() - before; n != 0 {
			t.Errorf("%d tables were written without need", n)
		}
	})
}

// TestReclaimingAgainstModel lets time pass between random operations, so that tables are
// rewritten, with snapshots, checkpoints and losses of power.
func TestReclaimingAgainstModel(t *testing.T) {
	need.Long(t)
	for n := range 12 * *seeds {
		seed := *fromSeed + uint64(n)
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, seed, SyncPolicy(seed%3))
				reclaimed := 0
				for range 1500 {
					w.step()
					if w.r.IntN(20) == 0 {
						before := w.db.Metrics().Compactions
						time.Sleep(time.Duration(w.r.IntN(4000)) * time.Millisecond)
						reclaimed += int(w.db.Metrics().Compactions - before)
					}
				}
				if reclaimed == 0 {
					t.Error("nothing was reclaimed")
				}
				for s := range w.snapshots {
					s.Close()
				}
				w.check(w.db.Close())
			})
		})
	}
}
