package storage

import (
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/storage/vfs"
)

// preloadCounter counts the reads whose bytes were preloaded.
type preloadCounter struct {
	vfs.FS
	hits *atomic.Int64
}

func (c preloadCounter) Open(name string) (vfs.File, error) {
	f, err := c.FS.Open(name)
	return &preloadedFile{File: f, hits: c.hits}, err
}

type preloadedFile struct {
	vfs.File
	hits     *atomic.Int64
	mu       sync.Mutex
	from, to int64
}

func (f *preloadedFile) Preload(offset, length int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.from, f.to = offset, offset+length
}

func (f *preloadedFile) ReadAt(p []byte, offset int64) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.from <= offset && offset+int64(len(p)) <= f.to {
		f.hits.Add(1)
	}
	return f.File.ReadAt(p, offset)
}

func TestScansBeyondMemoryPreloadTheirValues(t *testing.T) {
	const keys, size, little = 300, 20_000, 1 << 20 // each value fills a block
	for _, c := range []struct {
		name       string
		memory     int64
		read, want int
	}{
		{"beyond memory", little, keys, keys - shortScan},
		{"a few keys", little, shortScan, 0},
		{"within memory", 1 << 30, keys, 0},
		{"unknown memory", 0, keys, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			var hits atomic.Int64
			o := reclaimOptions(preloadCounter{vfs.NewMem(), &hits}, SyncNever)
			storePartlyCollected(t, o, keys, size)
			o.Memory = c.memory
			db, err := Open("/db", o)
			must(t, err)
			defer db.Close()
			it, err := db.NewIter(IterOptions{})
			must(t, err)
			it.First()
			for range c.read - 1 {
				it.Next()
			}
			must(t, it.Close())
			if got := int(hits.Load()); got != c.want {
				t.Errorf("%s: %d reads were preloaded, want %d", c.name, got, c.want)
			}
		})
	}
}

// storePartlyCollected leaves long values in tables of flushes and of collections.
func storePartlyCollected(t *testing.T, o Options, keys, size int) {
	t.Helper()
	db, err := Open("/db", o)
	must(t, err)
	db.Upgrade()
	db.SeparateIf(fromOneKB)
	fillWith(t, db, 2*keys, size)
	for n := range keys {
		_, err := db.Delete(numbered(2 * n))
		must(t, err)
	}
	must(t, db.Compact())
	time.Sleep(time.Minute)
	isCollected := func(t *table) bool { return !t.Values.Has(t.Number) }
	all := db.state.Load().version.values
	if flushed := len(slices.DeleteFunc(slices.Clone(all), isCollected)); flushed == 0 || flushed == len(all) {
		t.Errorf("%d of %d value tables are of flushes", flushed, len(all))
	}
	must(t, db.Close())
}
