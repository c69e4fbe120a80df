package storage

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"

	"kvstore/storage/vfs"
)

// unsyncedFS saves the syncs of thousands of tables.
type unsyncedFS struct{ vfs.OS }

type unsyncedFile struct{ vfs.File }

func (fs unsyncedFS) Create(name string) (vfs.File, error) {
	f, err := fs.OS.Create(name)
	return unsyncedFile{f}, err
}

func (unsyncedFile) Sync() error { return nil }

// BenchmarkGetAmongTables reads the same data from few tables, and from as many as a node of 500 GB has.
func BenchmarkGetAmongTables(b *testing.B) {
	const keys, size = 64_000, 4000
	check := func(err error) {
		if err != nil {
			b.Fatal(err)
		}
	}
	heap := func() float64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return float64(m.HeapAlloc)
	}
	for _, tables := range []int64{16, 16_000} {
		b.Run(fmt.Sprint(tables), func(b *testing.B) {
			before, r := heap(), rand.New(rand.NewPCG(1, 2))
			db, err := Open(b.TempDir(), Options{FS: unsyncedFS{}, TableSize: keys * size / tables, MemtableSize: 160 << 20, CacheSize: 16 << 20})
			check(err)
			defer db.Close()
			value := noise(r, size)
			for n := range keys {
				_, err := db.Set(numbered(n), value)
				check(cmp.Or(err, db.Commit()))
			}
			check(db.Compact())
			for b.Loop() {
				k, ready := numbered(r.IntN(keys)), false
				if value, _, ready, err = db.TryGet(value[:0], k); !ready {
					value, _, err = db.Get(value[:0], k)
				}
				check(err)
			}
			b.ReportMetric((heap()-before)/1e6, "heap-MB")
		})
	}
}
