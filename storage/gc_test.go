//go:build unix

package storage

import (
	"encoding/binary"
	"math"
	"math/rand/v2"
	"runtime"
	"testing"
	"time"

	"kvstore/storage/key"
	"kvstore/tests/need"
)

// fillNumbered writes n small records and returns their total size.
func fillNumbered(tb testing.TB, db *DB, from, n int) (bytes int) {
	tb.Helper()
	var k, value []byte
	for i := from; i < from+n; i++ {
		name := binary.BigEndian.AppendUint64([]byte("key:"), uint64(i))
		k = key.AppendUser(k[:0], uint64(i)*0x9e3779b97f4a7c15>>2, 0, name)
		value = append(append(value[:0], name...), "0123456789abcdef"...)
		if _, err := db.Set(k, value); err != nil {
			tb.Fatal(err)
		}
		if i%64 == 0 {
			if err := db.Commit(); err != nil {
				tb.Fatal(err)
			}
		}
		bytes += len(k) + len(value)
	}
	return bytes
}

// lastingHeap returns the least heap of several cycles of the garbage collector. Pools keep their
// buffers for one cycle, and work in the background has some for a moment.
func lastingHeap() (objects, bytes int64) {
	objects, bytes = math.MaxInt64, math.MaxInt64
	for range 10 {
		runtime.GC()
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		objects, bytes = min(objects, int64(m.HeapObjects)), min(bytes, int64(m.HeapAlloc))
		time.Sleep(10 * time.Millisecond)
	}
	return objects, bytes
}

// TestNoObjectPerEntry fills an engine in two steps, through memtables, tables and the cache. The
// second step adds hundreds of thousands of records, and hardly any objects for the garbage
// collector to scan.
func TestNoObjectPerEntry(t *testing.T) {
	need.Long(t)
	need.NoRace(t)
	const step = 150_000
	db, err := Open(t.TempDir(), Options{Fsync: SyncNever, MemtableSize: 4 << 20, CacheSize: 64 << 20})
	if err != nil {
		t.Fatal(err)
	}
	objects := func(upTo int) (objects, bytes int64) {
		if err := db.Compact(); err != nil {
			t.Fatal(err)
		}
		fillNumbered(t, db, 0, 10_000) // A part of the data stays in memory.
		r := rand.New(rand.NewPCG(1, 1))
		for range upTo {
			if _, _, err := db.Get(nil, key.AppendUser(nil, r.Uint64()>>2, 0, nil)); err != nil {
				t.Fatal(err)
			}
		}
		return lastingHeap()
	}
	fillNumbered(t, db, 0, step)
	objectsBefore, bytesBefore := objects(step)
	fillNumbered(t, db, step, 2*step)
	objectsAfter, bytesAfter := objects(3 * step)
	t.Logf("%d objects and %d bytes for %d entries more", objectsAfter-objectsBefore, bytesAfter-bytesBefore, 2*step)
	if n := objectsAfter - objectsBefore; n > 2*step/100 {
		t.Errorf("%d objects for %d entries", n, 2*step)
	}
	if n := bytesAfter - bytesBefore; n > 2*step {
		t.Errorf("%d bytes of heap for %d entries", n, 2*step)
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
}

// BenchmarkCollect measures one cycle of the garbage collector with ten million records in the
// engine, and a full memtable and cache. It also reports the processor time of the process, which
// does nothing else, and the live heap. Run it with -benchtime 20x, because filling the engine
// takes a minute.
func BenchmarkCollect(b *testing.B) {
	const entries = 10_000_000
	db, err := Open(b.TempDir(), Options{Fsync: SyncNever})
	if err != nil {
		b.Fatal(err)
	}
	defer db.Close()
	fillNumbered(b, db, 0, entries)
	for db.compactor.waitForOthers() {
	}
	var k []byte
	for i := range uint64(entries / 4) {
		k = key.AppendUser(k[:0], i*0x9e3779b97f4a7c15>>2, 0, binary.BigEndian.AppendUint64([]byte("key:"), i))
		if _, found, err := db.Get(nil, k); !found || err != nil {
			b.Fatal(found, err)
		}
	}
	runtime.GC()
	cpu, cycles := processorTime(b), 0
	for b.Loop() {
		runtime.GC()
		cycles++
	}
	b.ReportMetric(float64((processorTime(b)-cpu).Microseconds())/float64(cycles), "cpu-µs/cycle")
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	b.ReportMetric(float64(m.HeapAlloc)/(1<<20), "heap-MB")
	b.ReportMetric(float64(m.HeapObjects), "objects")
}

// BenchmarkCompact merges four flushed memtables with 32 MiB of records in total.
func BenchmarkCompact(b *testing.B) {
	const tables, entries = 4, 400_000
	for b.Loop() {
		b.StopTimer()
		db, err := Open(b.TempDir(), Options{Fsync: SyncNever, L0Trigger: 2 * tables})
		if err != nil {
			b.Fatal(err)
		}
		size := 0
		for i := range tables {
			size += fillNumbered(b, db, i*entries/tables, entries/tables)
			if err := db.Flush(); err != nil {
				b.Fatal(err)
			}
		}
		b.SetBytes(int64(size))
		b.StartTimer()
		if err := db.Compact(); err != nil {
			b.Fatal(err)
		}
		b.StopTimer()
		if err := db.Close(); err != nil {
			b.Fatal(err)
		}
		b.StartTimer()
	}
}
