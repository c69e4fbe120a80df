package node

import (
	"testing"
	"testing/synctest"
	"time"

	"kvstore/storage"
	"kvstore/storage/vfs"
)

// The disk gets room and is full again, and no turn ends in between.
func TestEachRefusedWriteFailsItsTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, refusals := vfs.NewMem(), 0
		db, err := storage.Open("db", storage.Options{FS: disk})
		if err != nil {
			t.Fatal(err)
		}
		defer db.Close()
		c := newCommitter(db, func() {}, func() { refusals++ })
		defer c.stop()
		for round := 1; round <= 2; round++ {
			synctest.Wait()
			disk.SetCapacity(disk.Used())
			if _, err := db.Set([]byte("key"), noise(1000)); err != nil {
				t.Fatal(err)
			}
			if c.EndTurn() {
				t.Errorf("write %d is acknowledged, and not in the log", round)
			}
			if time.Sleep(failedFor); !c.EndTurn() || refusals != round {
				t.Errorf("after write %d a turn without writes fails, or %d refusals are reported", round, refusals)
			}
			disk.SetCapacity(1 << 40)
			time.Sleep(time.Minute)
		}
	})
}
