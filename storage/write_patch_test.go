package storage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"kvstore/storage/vfs"
	"kvstore/tests/need"
)

func openPatching(t *testing.T, fs vfs.FS, memtable int64) *DB {
	t.Helper()
	o := tinyOptions(fs, SyncNever)
	o.MemtableSize, o.stageFrom = memtable, 0
	db, err := Open("/db", o)
	if err != nil {
		t.Fatal(err)
	}
	db.PatchIf(func(_, _ []byte) bool { return true })
	return db
}

// stamped returns a value that has a number at both ends, and whose length depends on it.
func stamped(n uint64) []byte {
	value := binary.BigEndian.AppendUint64(nil, n)
	for i := range 500 + n%20 {
		value = append(value, byte(i))
	}
	return binary.BigEndian.AppendUint64(value, n)
}

func setStamped(t *testing.T, db *DB, n uint64, keys ...string) {
	var b Batch
	for _, key := range keys {
		b.Set([]byte(key), stamped(n))
	}
	if _, err := db.Apply(&b); err != nil {
		t.Error(err)
	}
}

func expectStamped(t *testing.T, get func(dst, key []byte) ([]byte, bool, error), key string, n uint64) {
	t.Helper()
	if got, _, err := get(nil, []byte(key)); err != nil || !bytes.Equal(got, stamped(n)) {
		t.Errorf("%s is %.8x, %v; want %d", key, got, err, n)
	}
}

func TestPatchesCostWhatTheyChange(t *testing.T) {
	db := openPatching(t, vfs.NewMem(), 1<<20)
	defer db.Close()
	const writes = 1000
	for n := range uint64(writes) {
		setStamped(t, db, n, "page")
	}
	if m := db.Metrics(); db.Commit() != nil || db.Metrics().LogBytes > 60*writes || m.MemtableBytes > 60*writes {
		t.Errorf("%d bytes in the log, and %d in the memtable", db.Metrics().LogBytes, m.MemtableBytes)
	}
}

// One key takes no further memory, so only its log can end the memtable.
func TestPatchesRotateAFullLog(t *testing.T) {
	const size = 16 << 10
	disk := vfs.NewMem()
	db := openPatching(t, disk, size)
	defer db.Close()
	for n := range uint64(5000) {
		setStamped(t, db, n, "page")
	}
	if err := db.Commit(); err != nil || db.Metrics().Flushes == 0 {
		t.Errorf("%d bytes in logs without a flush: %v", db.Metrics().LogBytes, err)
	}
}

// A smaller memtable would be flushed in the middle of the log, which takes the bases away.
func TestReplayOfPatchesWithASmallerMemtable(t *testing.T) {
	disk := vfs.NewMem()
	db := openPatching(t, disk, 1<<20)
	const keys, rounds = 100, 4
	for n := range uint64(keys * rounds) {
		if setStamped(t, db, n, fmt.Sprint(n%keys)); db.Commit() != nil {
			t.Fatal("the commit has failed")
		}
	}
	crashed := disk.Clone()
	db.Close()
	db = openPatching(t, crashed, 8<<10)
	defer db.Close()
	for n := range uint64(keys) {
		expectStamped(t, db.Get, fmt.Sprint(n), n+keys*(rounds-1))
	}
}

func TestSnapshotsAndIteratorsKeepTheirVersions(t *testing.T) {
	db := openPatching(t, vfs.NewMem(), 1<<20)
	defer db.Close()
	edit := func(from uint64) {
		for n := range uint64(3) {
			setStamped(t, db, from+n, "page")
		}
	}
	edit(0)
	s := db.NewSnapshot()
	defer s.Close()
	edit(10)
	it, err := db.NewIter(IterOptions{})
	if err != nil {
		t.Fatal(err)
	}
	defer it.Close()
	edit(20)
	expectStamped(t, s.Get, "page", 2)
	expectStamped(t, db.Get, "page", 22)
	if !it.First() || !bytes.Equal(it.Value(), stamped(12)) {
		t.Errorf("the iterator has %.8x", it.Value())
	}
}

// A reader gets a whole value, never an older one than before, and none that a Commit would leave out.
func TestReadsBesideOverwrites(t *testing.T) {
	need.Long(t)
	db := openPatching(t, vfs.NewMem(), 256<<10)
	defer db.Close()
	setStamped(t, db, 1, "a", "b")
	var done atomic.Bool
	var readers sync.WaitGroup
	for _, get := range []func(dst, key []byte) ([]byte, bool, error){db.Get, db.GetRemaining} {
		readers.Go(func() {
			for last := uint64(0); !done.Load(); {
				value, found, err := get(nil, []byte{"ab"[rand.IntN(2)]})
				if err != nil || !found {
					t.Errorf("found: %v, %v", found, err)
					return
				}
				n := binary.BigEndian.Uint64(value)
				if n < last || 2*n > db.visible.Load() || !bytes.Equal(value, stamped(n)) {
					t.Errorf("after %d: %x", last, value)
					return
				}
				last = n
			}
		})
	}
	for n := range uint64(30_000) {
		setStamped(t, db, n+2, "a", "b")
	}
	done.Store(true)
	readers.Wait()
}

func TestOverwrittenVersionThatTheLogLacks(t *testing.T) {
	synctest.Test(t, testOverwrittenVersionThatTheLogLacks)
}

func testOverwrittenVersionThatTheLogLacks(t *testing.T) {
	var full atomic.Bool
	db := openPatching(t, &vfs.Faulty{FS: vfs.NewMem(), Inject: func(op vfs.Op, _ string) error {
		if full.Load() && op == vfs.OpWrite {
			return syscall.ENOSPC
		}
		return nil
	}}, 1<<20)
	defer db.Close()
	for n := range uint64(3) {
		setStamped(t, db, n, "page", "other")
	}
	if err := db.Commit(); err != nil {
		t.Fatal(err)
	}
	synctest.Wait() // or the creation of the next log may meet the full disk first
	full.Store(true)
	setStamped(t, db, 9, "page")
	failed := db.Commit()
	if _, _, err := db.Get(nil, []byte("page")); !errors.Is(err, ErrFull) {
		t.Errorf("after %v, a version that the log lacks is read: %v", failed, err)
	}
	expectStamped(t, db.Get, "other", 2)
}
