package storage

import (
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/storage/internal/values"
	"kvstore/storage/key"
	"kvstore/storage/vfs"
	"kvstore/tests/need"
)

// sweepOptions give a store of 1 MB as many flushes as a large one has. With a memory of 1 it is swept.
func sweepOptions(fs vfs.FS, memory int64) Options {
	o := reclaimOptions(fs, SyncNever)
	o.MemtableSize, o.TableSize, o.LevelSize, o.Memory, o.Compression = 16<<10, 16<<10, 64<<10, memory, "none"
	return o
}

func openSweeping(t *testing.T, fs vfs.FS, memory int64) *DB {
	t.Helper()
	db, err := Open("/db", sweepOptions(fs, memory))
	must(t, err)
	db.SeparateIf(fromOneKB)
	return db
}

const sweptKeys, sweptSize = 1000, 1200

// content is what a store should have.
type content map[string]string

func (c content) set(t *testing.T, db *DB, r *rand.Rand, n int) {
	c[string(numbered(n))] = string(noise(r, sweptSize))
	mustSet(t, db, string(numbered(n)), c[string(numbered(n))])
	must(t, db.Commit())
	synctest.Wait()
}

func (c content) check(t *testing.T, db *DB) {
	t.Helper()
	compareAll(t, db, c)
	must(t, auditValues(db))
}

// unsorted returns a closed store whose long values lie as their flushes have left them.
func unsorted(t *testing.T) (*vfs.Mem, content) {
	disk, now, r := vfs.NewMem(), content{}, rand.New(rand.NewPCG(1, 2))
	db := openSweeping(t, disk, 0)
	for n := range sweptKeys {
		now.set(t, db, r, n)
	}
	must(t, db.Flush())
	if time.Sleep(time.Minute); overlapping(db) < 2*values.SparseShare || db.Metrics().SweptBytes > 0 {
		t.Fatalf("%d tables overlap within the memory, after %d swept bytes", overlapping(db), db.Metrics().SweptBytes)
	}
	must(t, db.Close())
	return disk, now
}

// overlapping returns the number of value tables whose bounds include the middle token.
func overlapping(db *DB) int {
	middle := key.AppendToken(nil, 1<<61)
	return len(slices.DeleteFunc(slices.Clone(db.state.Load().version.values), func(t *table) bool { return !t.mayHold(middle) }))
}

func checkSorted(t *testing.T, db *DB, now content) {
	t.Helper()
	time.Sleep(time.Minute)
	now.check(t, db)
	if m := db.Metrics(); overlapping(db) > values.SparseShare || m.ObsoleteValues() > m.Values.Bytes/6 {
		t.Errorf("%d value tables overlap, and %d of %d bytes are obsolete", overlapping(db), m.ObsoleteValues(), m.Values.Bytes)
	}
}

func TestSweepsSortEachValueOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, now := unsorted(t)
		db := openSweeping(t, disk, 1)
		defer db.Close()
		if checkSorted(t, db, now); db.Metrics().SweptBytes > sweptKeys*sweptSize {
			t.Errorf("%d bytes are swept", db.Metrics().SweptBytes)
		}
	})
}

func TestGarbageBeyondMemoryNeedsFewLookups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const overwrites = 2 * sweptKeys
		disk, now := unsorted(t)
		db, r := openSweeping(t, disk, 1), rand.New(rand.NewPCG(3, 4))
		defer db.Close()
		time.Sleep(time.Minute)
		before, peak := db.Metrics(), int64(0)
		for range overwrites {
			now.set(t, db, r, r.IntN(sweptKeys))
			time.Sleep(time.Millisecond)
			peak = max(peak, db.Metrics().Values.Bytes)
		}
		checkSorted(t, db, now)
		m := db.Metrics()
		lookups, swept := float64(m.ValueLookups)/overwrites, float64(m.SweptBytes-before.SweptBytes)/(overwrites*sweptSize)
		t.Logf("for an overwrite: %.2f lookups and %.1f moved values; at most %d bytes of values", lookups, swept, peak)
		if lookups > 0.2 || swept > 4 || peak > 2*sweptKeys*sweptSize {
			t.Error("that is too much")
		}
	})
}

// A tenth is too little garbage for a collection.
func TestDroppedRangesFreeTheirValues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, now := unsorted(t)
		db := openSweeping(t, disk, 0)
		defer db.Close()
		before := db.Metrics().Values.Bytes
		for part := range uint64(4) {
			lo, hi := key.AppendToken(nil, part<<60), key.AppendToken(nil, part<<60+1<<60/10)
			must(t, db.DropRange(lo, hi))
			maps.DeleteFunc(now, func(k, _ string) bool { return string(lo) <= k && k < string(hi) })
			time.Sleep(dropsSettle / 2)
		}
		time.Sleep(time.Minute)
		m, dropped := db.Metrics(), int64(sweptKeys-len(now))*sweptSize
		if now.check(t, db); before-m.Values.Bytes < dropped*8/10 || m.SweptBytes > before {
			t.Errorf("%d of %d dropped bytes are freed, by moving %d", before-m.Values.Bytes, dropped, m.SweptBytes)
		}
	})
}

// The threshold for a nearly full disk grows with the tables that the sweep writes.
func TestSweepLeavesRoomOnTheDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const keys, size = 2000, 4000
		disk, r := vfs.NewMem(), rand.New(rand.NewPCG(1, 2))
		o := sweepOptions(disk, 0)
		o.MemtableSize, o.TableSize = 128<<10, 256<<10
		db, err := Open("/db", o)
		must(t, err)
		db.SeparateIf(fromOneKB)
		for n := range keys {
			mustSet(t, db, string(numbered(n)), string(noise(r, size)))
			must(t, db.Commit())
		}
		must(t, db.Flush())
		time.Sleep(time.Minute)
		must(t, db.Close())

		var engine atomic.Pointer[DB]
		var wasLow atomic.Bool
		o.MemtableSize, o.TableSize = 16<<10, 128<<10 // the margin of one table has to cover the footers of all
		o.FS = &vfs.Faulty{FS: disk, Inject: func(op vfs.Op, name string) error {
			if db := engine.Load(); db != nil && op == vfs.OpCreate && db.LowOnSpace() {
				wasLow.Store(true)
			}
			return nil
		}}
		db, err = Open("/db", o)
		must(t, err)
		defer db.Close()
		db.SeparateIf(fromOneKB)
		disk.SetCapacity(disk.Used() * 3 / 2)
		engine.Store(db)
		must(t, db.DropRange(key.AppendToken(nil, 0), key.AppendToken(nil, 1<<62/8)))
		time.Sleep(time.Minute)
		if m := db.Metrics(); m.SweptBytes == 0 || wasLow.Load() {
			t.Errorf("%d bytes are swept, and the disk was nearly full: %v", m.SweptBytes, wasLow.Load())
		}
	})
}

// The engine is killed, or loses power, before changes of the disk all through its sweeps.
func TestCrashDuringSweep(t *testing.T) {
	need.Long(t)
	synctest.Test(t, func(t *testing.T) {
		const every = 23
		disk, now := unsorted(t)
		var mu sync.Mutex
		var crashed []*vfs.Mem
		changes, r := 0, rand.New(rand.NewPCG(*fromSeed, 5))
		db := openSweeping(t, &vfs.Faulty{FS: disk, Inject: func(op vfs.Op, _ string) error {
			mu.Lock()
			defer mu.Unlock()
			if op.Mutates() {
				if changes++; changes%max(every / *seeds, 1) == 0 {
					crashed = append(crashed, disk.Clone(), disk.CrashClone(r))
				}
			}
			return nil
		}}, 1)
		time.Sleep(time.Minute)
		must(t, db.Close())
		least := int64(sweptKeys * sweptSize)
		for _, c := range crashed {
			c.Kill()
			db := openSweeping(t, c, 1)
			checkSorted(t, db, now)
			least = min(least, db.Metrics().SweptBytes)
			must(t, db.Close())
		}
		if len(crashed) < 20 || least > sweptKeys*sweptSize/4 {
			t.Errorf("after each of %d crashes at least %d bytes were moved", len(crashed), least)
		}
	})
}

// halfSwept opens a store, and returns while its first sweep waits to create a table, after it has moved some values.
// resume lets it go on.
func halfSwept(t *testing.T, disk *vfs.Mem) (db *DB, resume func()) {
	var engine atomic.Pointer[DB]
	var hasWaited atomic.Bool
	gate := make(chan struct{})
	db, err := Open("/db", sweepOptions(&vfs.Faulty{FS: disk, Inject: func(op vfs.Op, name string) error {
		db := engine.Load()
		hasMoved := db != nil && db.metrics.swept.Load() > 0
		if hasMoved && op == vfs.OpCreate && strings.HasSuffix(name, ".sst") && !hasWaited.Swap(true) {
			<-gate
		}
		return nil
	}}, 1))
	must(t, err)
	engine.Store(db)
	db.SeparateIf(fromOneKB)
	if time.Sleep(time.Minute); !hasWaited.Load() || db.compactor.sweep == nil {
		t.Fatal("no sweep is under way")
	}
	return db, func() { close(gate) }
}

func TestCheckpointAndReadersDuringSweep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, now := unsorted(t)
		db, resume := halfSwept(t, disk)
		defer db.Close()
		then, r := maps.Clone(now), rand.New(rand.NewPCG(3, 4))
		must(t, db.Checkpoint(t.Context(), "/copy"))
		snapshot := db.NewSnapshot()
		defer snapshot.Close()
		for n := range 20 {
			now.set(t, db, r, n)
		}
		resume()
		checkSorted(t, db, now)
		for k, want := range then {
			if got, _, err := snapshot.Get(nil, []byte(k)); err != nil || string(got) != want {
				t.Fatalf("the snapshot has %.10q for %x, %v", got, k, err)
			}
		}
		copied, err := Open("/copy", sweepOptions(disk, 1))
		must(t, err)
		defer copied.Close()
		copied.SeparateIf(fromOneKB)
		checkSorted(t, copied, then)
	})
}

func TestDiskFillsDuringSweep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, now := unsorted(t)
		db, resume := halfSwept(t, disk)
		defer db.Close()
		used := disk.Used()
		disk.SetCapacity(used + 4<<10)
		resume()
		time.Sleep(time.Minute)
		if now.check(t, db); db.compactor.sweep != nil {
			t.Error("the sweep goes on")
		}
		disk.SetCapacity(3 * used)
		time.Sleep(time.Minute)
		now.set(t, db, rand.New(rand.NewPCG(3, 4)), 0)
		checkSorted(t, db, now)
	})
}

func TestSweepMeetsDamage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, now := unsorted(t)
		db, resume := halfSwept(t, disk)
		defer db.Close()
		all := db.state.Load().version.values
		chosen := all[slices.IndexFunc(all, func(t *table) bool { return db.compactor.sweep.chosen[t.Number] })]
		must(t, disk.Flip(db.name(tableName(chosen.Number)), chosen.Size*3/4, 1))
		resume()
		time.Sleep(2 * time.Minute)
		lost := 0
		for k, want := range now {
			if got, _, err := db.Get(nil, []byte(k)); IsCorrupt(err) {
				lost++
			} else if string(got) != want {
				t.Fatalf("%x is %.10q, %v", k, got, err)
			}
		}
		if lost == 0 || lost != len(db.LostValues(nil, []byte{0xff})) || lost > 3 || overlapping(db) > values.SparseShare {
			t.Errorf("%d values are lost, and %d tables overlap", lost, overlapping(db))
		}
	})
}

// References that damage has cost the tree are never released, so no sweep can empty their tables.
func TestSweepsEndAfterLostReferences(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, _ := unsorted(t)
		db := openSweeping(t, disk, 0)
		victim := db.state.Load().version.levels[levels-1][0]
		must(t, disk.Flip(db.name(tableName(victim.Number)), 10, 1))
		must(t, errors.Join(db.Scrub(t.Context()), db.Close()))
		db = openSweeping(t, disk, 1)
		defer db.Close()
		time.Sleep(time.Minute)
		if m := db.Metrics(); m.LostRanges == 0 || m.ValueLookups == 0 || overlapping(db) > values.SparseShare {
			t.Errorf("%d tables overlap after %d lookups, with %d lost ranges", overlapping(db), m.ValueLookups, m.LostRanges)
		}
	})
}

// Much of a sweep's space returns only at its end. Until then writers get a part of its rate, and never stop.
func TestOverdueSweepSlowsWritersEvenly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, now := unsorted(t)
		db, err := Open("/db", sweepOptions(&vfs.Faulty{FS: disk, Inject: func(op vfs.Op, name string) error {
			if op == vfs.OpRead && strings.HasSuffix(name, ".sst") {
				time.Sleep(time.Millisecond)
			}
			return nil
		}}, 1))
		must(t, err)
		defer db.Close()
		db.SeparateIf(fromOneKB)
		time.Sleep(time.Minute)
		r, peak := rand.New(rand.NewPCG(3, 4)), int64(0)
		for range 3 * sweptKeys {
			now.set(t, db, r, r.IntN(sweptKeys))
			time.Sleep(200 * time.Microsecond)
			peak = max(peak, db.Metrics().Values.Bytes)
		}
		m := db.Metrics()
		t.Logf("the longest stall is %v, with %v of delays, and at most %d bytes of values", m.LongestStall, m.DelayTime, peak)
		if now.check(t, db); m.LongestStall > maxDelay || peak > 3*sweptKeys*sweptSize {
			t.Error("that is too much")
		}
	})
}

// Merges that pause for clients fill all the time of their worker, so one of them is always due.
func TestSweepsGoOnDuringALongLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const keys = 4 * sweptKeys
		o := sweepOptions(&vfs.Faulty{FS: vfs.NewMem(), Inject: func(op vfs.Op, name string) error {
			if op == vfs.OpCreate && strings.HasSuffix(name, ".sst") {
				time.Sleep(time.Millisecond)
			}
			return nil
		}}, 1)
		o.CompactionWorkers = 1
		db, err := Open("/db", o)
		must(t, err)
		defer db.Close()
		db.SeparateIf(fromOneKB)
		now, r := content{}, rand.New(rand.NewPCG(3, 4))
		for n := range keys {
			now.set(t, db, r, n)
			time.Sleep(500 * time.Microsecond)
		}
		m := db.Metrics()
		t.Logf("%d of %d bytes are swept, and writers were delayed for %v", m.SweptBytes, keys*sweptSize, m.DelayTime)
		if now.check(t, db); m.SweptBytes < keys*sweptSize/4 || m.DelayTime > 0 {
			t.Error("sweeps do not use the spare time")
		}
	})
}
