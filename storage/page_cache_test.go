package storage

import (
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/storage/vfs"
	"kvstore/tests/need"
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
	need.Long(t)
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

// hintCounter counts what the files of a disk are told.
type hintCounter struct {
	vfs.FS
	preloads, dropped, random atomic.Int64 // calls, bytes and files
}

func (c *hintCounter) Open(name string) (vfs.File, error) {
	f, err := c.FS.Open(name)
	return hintedFile{f, c}, err
}

type hintedFile struct {
	vfs.File
	*hintCounter
}

func (f hintedFile) Preload(_, _ int64)   { f.preloads.Add(1) }
func (f hintedFile) Drop(_, length int64) { f.dropped.Add(length) }
func (f hintedFile) SetRandom(bool)       { f.random.Add(1) }

// openHinted returns a store with values of a size that has the given part of its data as memory.
func openHinted(t *testing.T, keys, size int, part float64) (*DB, *hintCounter) {
	disk := &hintCounter{FS: vfs.NewMem()}
	o := reclaimOptions(disk, SyncNever)
	o.MemtableSize, o.TableSize, o.Compression = 8<<20, 8<<20, "none"
	db, err := Open("/db", o)
	must(t, err)
	db.SeparateIf(fromOneKB)
	fillWith(t, db, keys, size)
	must(t, db.Flush())
	must(t, db.Close())
	o.Memory = int64(part * float64(keys*size))
	db, err = Open("/db", o)
	must(t, err)
	t.Cleanup(func() { must(t, db.Close()) })
	return db, disk
}

func TestColdValuesLeaveThePageCache(t *testing.T) {
	const keys, size = 400, 5000
	for _, c := range []struct{ memory, least, most float64 }{{0.05, 0.8, 1.1}, {0.9, 0, 0}, {2, 0, 0}} {
		db, disk := openHinted(t, keys, size, c.memory)
		for n := range keys {
			_, _, err := db.Get(nil, numbered(n))
			must(t, err)
		}
		if dropped := float64(disk.dropped.Load()) / (keys * size); dropped < c.least || dropped > c.most {
			t.Errorf("%+v: %.2f of the values were dropped", c, dropped)
		}
		if isRandom := disk.random.Load() > 0; isRandom != (c.memory < 1) {
			t.Errorf("%+v: the system is kept from reading ahead: %v", c, isRandom)
		}
	}
}

// Short values lie in the levels, which stay in the page cache.
func TestScansBeyondMemoryReadAheadInWindows(t *testing.T) {
	const bytes = 3 << 20
	for size, drops := range map[int]bool{1500: true, 900: false} {
		db, disk := openHinted(t, bytes/size, size, 0.9)
		it, err := db.NewIter(IterOptions{})
		must(t, err)
		for ok := it.First(); ok; ok = it.Next() {
		}
		must(t, it.Close())
		if n := disk.preloads.Load(); n < bytes>>18 || n > bytes>>15 || disk.dropped.Load() > bytes/2 != drops {
			t.Errorf("values of %d bytes: %d windows were loaded, and %d bytes dropped", size, n, disk.dropped.Load())
		}
	}
}
