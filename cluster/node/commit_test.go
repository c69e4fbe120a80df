package node

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/flush"
	"kvstore/cluster/rpc/wire"
	"kvstore/storage"
	"kvstore/storage/vfs"
)

// The disk gets room and is full again, and no turn ends in between.
func TestEachRefusedWriteFailsItsTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, refusals, next := vfs.NewMem(), 0, storage.LSN(0)
		db, err := storage.Open("db", storage.Options{FS: disk})
		if err != nil {
			t.Fatal(err)
		}
		defer db.Close()
		c := newCommitter(db, storage.SyncEverySecond, func() {}, func(at storage.LSN) { refusals, next = refusals+1, at })
		defer c.stop()
		for round := 1; round <= 2; round++ {
			synctest.Wait()
			began := c.logFrom.Load()
			disk.SetCapacity(disk.Used())
			if _, err := db.Set([]byte("key"), noise(1000)); err != nil {
				t.Fatal(err)
			}
			if c.EndTurn(); !c.withholds(began) {
				t.Errorf("write %d is acknowledged, and not in the log", round)
			}
			c.resumeAt(next)
			time.Sleep(time.Minute)
			if c.EndTurn(); !c.withholds(began) {
				t.Errorf("write %d may leave after a minute", round)
			}
			if c.withholds(c.logFrom.Load()) || refusals != round {
				t.Errorf("after write %d new work is withheld, or %d refusals are reported", round, refusals)
			}
			disk.SetCapacity(1 << 40)
			if time.Sleep(time.Minute); c.withholds(began) {
				t.Errorf("write %d is withheld, and in the log", round)
			}
		}
	})
}

func TestFailedSyncWithholdsAVoteOfEverysec(t *testing.T) {
	var fails atomic.Bool
	db, err := storage.Open("/db", storage.Options{Fsync: storage.SyncEverySecond, FS: &vfs.Faulty{FS: vfs.NewMem(), Inject: func(op vfs.Op, _ string) error {
		if op == vfs.OpSync && fails.Load() {
			return errors.New("the disk fails")
		}
		return nil
	}}})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	var c *committer
	leaves := make(chan bool, 8)
	c = newCommitter(db, storage.SyncEverySecond, func() {
		if at := c.flusher.Now(); c.flusher.Passed() >= at && !c.flusher.Has(at) {
			leaves <- c.beforeSending() == nil || !c.withholds(wire.LogStart)
		}
	}, func(storage.LSN) {})
	defer c.stop()
	if _, err := db.Set([]byte("journal"), nil); err != nil {
		t.Fatal(err)
	}
	fails.Store(true)
	c.flusher.Want(c.flusher.Now(), flush.Urgent)
	if c.EndTurn(); <-leaves {
		t.Error("an acknowledgement that needs the disk leaves after its sync has failed")
	}
}
