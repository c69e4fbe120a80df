package storage

import (
	"fmt"
	"testing"

	"kvstore/storage/calendar"
	"kvstore/storage/tally"
	"kvstore/storage/vfs"
)

// The calendar takes its changes in order, from each kind of write, and from memtables, logs and the manifest.
func TestCalendarFollowsWrites(t *testing.T) {
	for _, between := range []string{"nothing", "a flush", "a crash"} {
		disk := vfs.NewMem()
		db, err := Open("/db", Options{FS: disk, MemtableSize: 1 << 20, CacheSize: 1 << 20})
		must(t, err)
		set := func(seconds ...uint32) {
			changes := (&tally.Row{1: 1}).Append(nil, 0)
			for _, at := range seconds {
				changes = calendar.AppendChange(changes, 0, 3, calendar.Row{First: at, Last: at, Count: 1})
			}
			_, err := db.SetTallied(append(leafKey(0), 'k'), nil, 1, changes)
			must(t, err)
		}
		drop := func() { must(t, db.DropRange(leafKey(0), leafKey(tally.SlotLeaves))) }
		has := func(want string) {
			t.Helper()
			switch between {
			case "a flush":
				must(t, db.Flush())
			case "a crash":
				must(t, db.Sync())
				disk = disk.Clone()
				must(t, db.Close())
				db, err = Open("/db", Options{FS: disk, MemtableSize: 1 << 20, CacheSize: 1 << 20})
				must(t, err)
			}
			if got := fmt.Sprint(db.Calendar().Of(0)); got != want {
				t.Errorf("after %s: %s, want %s", between, got, want)
			}
		}
		set()
		drop()
		if has("[]"); !db.Calendar().Empty() {
			t.Error("a range deletion has begun a calendar, which release 0.7.0 cannot read")
		}
		set(7, 5)
		has("[{3 [{5 5 1} {7 7 1}]}]")
		set(5)
		has("[{3 [{5 5 2} {7 7 1}]}]")
		drop()
		has("[]")
		set(8)
		var b Batch
		b.Tally(calendar.AppendClear(nil, 0))
		_, err = db.Apply(&b)
		must(t, err)
		set(9)
		has("[{3 [{9 9 1}]}]")
		must(t, db.Close())
	}
}
