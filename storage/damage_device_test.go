package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/storage/manifest"
	"kvstore/storage/vfs"
	"kvstore/tests/need"
)

// outage is a disk whose device fails some reads in a row. The page cache holds CURRENT until it is told to drop it.
type outage struct {
	vfs.FS
	mu         sync.Mutex
	good, bad  int  // guarded by mu: so many reads succeed, and then so many fail
	isUncached bool // guarded by mu
}

func (o *outage) plan(good, bad int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.good, o.bad = good, bad
}

func (o *outage) Open(name string) (vfs.File, error) {
	f, err := o.FS.Open(name)
	if err != nil {
		return nil, err
	}
	return outageFile{f, o, name}, nil
}

type outageFile struct {
	vfs.File
	*outage
	name string
}

func (f outageFile) isCurrent() bool { return f.name == "/db/"+manifest.CurrentName }

func (f outageFile) Uncache() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.isUncached = f.isUncached || f.isCurrent()
}

func (f outageFile) ReadAt(p []byte, offset int64) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case f.isCurrent() && !f.isUncached:
	case f.good > 0:
		f.good--
	case f.bad > 0:
		f.bad--
		return 0, &fs.PathError{Op: "read", Path: f.name, Err: syscall.EIO}
	}
	f.isUncached = f.isUncached && !f.isCurrent()
	return f.File.ReadAt(p, offset)
}

// A table has one bad sector. An outage begins and ends at any read of its salvage, and must cost nothing more.
func TestAnOutageCostsNoKey(t *testing.T) {
	need.Long(t)
	var (
		sound  *vfs.Mem
		now    map[string]string
		tables []*table
	)
	synctest.Test(t, func(t *testing.T) { sound, now, tables = interleaved(t) })
	const readsOfASalvage = 36
	for good := range readsOfASalvage {
		for _, bad := range []int{2, 5, 100} {
			t.Run(fmt.Sprint(bad, " reads after ", good), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					disk, name := sound.Clone(), "/db/"+tableName(tables[0].Number)
					must(t, disk.Spoil(name, 100))
					device := &outage{FS: disk}
					db := openWith(t, device, nil)
					defer db.Close()
					device.plan(good, bad)
					db.NoteDamage(&fs.PathError{Op: "read", Path: name, Err: syscall.EIO})
					time.Sleep(10 * time.Second)
					device.plan(0, 0)
					time.Sleep(5 * salvageRetry)
					if n := unreadableKeys(t, db, now); n != 1 || len(db.Lost()) != 1 {
						t.Errorf("%d keys are unreadable, and %d ranges lost; want the one key of the sector", n, len(db.Lost()))
					}
				})
			})
		}
	}
}

func TestManyBadSectorsAreNoFailedDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, now, tables := interleaved(t)
		for _, apart := range tables {
			must(t, disk.Spoil("/db/"+tableName(apart.Number), 100))
		}
		db := openWith(t, disk, nil)
		defer db.Close()
		must(t, db.Scrub(t.Context()))
		if n := unreadableKeys(t, db, now); n != len(tables) || len(db.Lost()) != n {
			t.Errorf("%d sectors have cost %d keys and %d ranges", len(tables), n, len(db.Lost()))
		}
	})
}

func TestAwaitSalvagedReportsAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, _, tables := interleaved(t)
		device := &outage{FS: disk}
		db := openWith(t, device, nil)
		defer db.Close()
		device.plan(0, 1<<30)
		db.NoteDamage(&fs.PathError{Op: "read", Path: "/db/" + tableName(tables[0].Number), Err: syscall.EIO})
		if err := db.AwaitSalvaged(t.Context()); !errors.Is(err, vfs.ErrDiskFailed) {
			t.Errorf("got %v", err)
		}
	})
}
