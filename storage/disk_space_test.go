package storage

import (
	"errors"
	"math/rand/v2"
	"testing"
	"testing/synctest"

	"kvstore/storage/vfs"
	"kvstore/tests/need"
)

// A writer that replaces its data faster than the engine reclaims it is slowed, and not refused.
func TestAWriterDoesNotOutrunTheDisk(t *testing.T) {
	need.Long(t)
	synctest.Test(t, func(t *testing.T) {
		disk, r := vfs.NewMem(), rand.New(rand.NewPCG(1, 2))
		disk.SetCapacity(12 << 20)
		db, err := Open("/db", Options{FS: disk, MemtableSize: 512 << 10, TableSize: 512 << 10, CacheSize: 1 << 20, Reserve: 1 << 20})
		must(t, err)
		defer db.Close()
		const kept = 400
		value := noise(r, 12_000)
		for n := range 5 * kept {
			_, set := db.Set(numbered(kept+n), value)
			_, evicted := db.Set(numbered(n), []byte("gone"))
			must(t, errors.Join(set, evicted, db.Commit()))
		}
	})
}
