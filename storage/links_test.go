package storage

import (
	"math/rand/v2"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/storage/vfs"
	"kvstore/tests/need"
)

// A third of the keys is deleted beside a checkpoint. Their space returns when the checkpoint ends.
func TestRewritesFreeSpaceBesideACheckpoint(t *testing.T) {
	need.Long(t)
	const keys = 600
	for name, c := range map[string]struct {
		memory   int64
		size     int
		room     float64 // in sizes of the data
		restarts bool
	}{
		"collections":       {0, sweptSize, 0.8, false},
		"sweeps":            {1, sweptSize, 0.8, false},
		"the levels":        {0, 900, 0.8, false},
		"after a restart":   {0, sweptSize, 0.8, true},
		"a nearly full one": {0, sweptSize, 0.1, false},
		"room for a copy":   {1, sweptSize, 3, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				disk, r := vfs.NewMem(), rand.New(rand.NewPCG(1, 2))
				db := openSweeping(t, disk, c.memory)
				defer func() { must(t, db.Close()) }()
				for n := range keys {
					mustSet(t, db, string(numbered(n)), string(noise(r, c.size)))
					must(t, db.Commit())
				}
				must(t, db.Compact())
				time.Sleep(10 * time.Second)
				must(t, db.Checkpoint(t.Context(), "/copy"))
				if c.restarts {
					must(t, db.Close())
					db = openSweeping(t, disk, c.memory)
					synctest.Wait()
				}
				data, before := int64(keys*c.size), disk.Used()
				disk.SetCapacity(before + int64(c.room*float64(data)))
				for n := 0; n < keys; n += 3 {
					mustSet(t, db, string(numbered(n)), "gone")
				}
				must(t, db.Sync())
				time.Sleep(90 * time.Second) // a table from before the start is sampled after a minute
				grown, held, hasRoom := disk.Used()-before, db.HeldBytes(), c.room > 1
				if grown > data/8 != hasRoom || held > data/8 == hasRoom {
					t.Errorf("the use has grown by %d of %d bytes, and %d are held", grown, data, held)
				}
				names, err := disk.List("/copy")
				must(t, err)
				own := db.HeldBytesOf(func(name string) bool { return slices.Contains(names, name) })
				if other := db.HeldBytesOf(func(string) bool { return false }); own != held || other != 0 {
					t.Errorf("of %d bytes the checkpoint holds %d, and one without tables %d", held, own, other)
				}
				for _, name := range names {
					must(t, disk.Remove(filepath.Join("/copy", name)))
				}
				if time.Sleep(30 * time.Second); disk.Used() > before-data/100 || db.HeldBytes() > 0 {
					t.Errorf("%d of %d bytes are used afterwards, and %d held", disk.Used(), before, db.HeldBytes())
				}
			})
		})
	}
}
