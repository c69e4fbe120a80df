package node

import (
	"sync/atomic"
	"testing"
	"time"

	"kvstore/storage/vfs"
)

// shrinkingDisk reports the free space that a test sets.
type shrinkingDisk struct {
	vfs.FS
	free atomic.Int64
}

func (d *shrinkingDisk) Free(string) (int64, error) { return d.free.Load(), nil }

func TestFlushedDataGivesWayToAShortDisk(t *testing.T) {
	t.Parallel()
	disk := &shrinkingDisk{FS: vfs.NewMem()}
	disk.free.Store(1 << 40)
	n := openAloneOn(t, disk)
	n.Backups.Flushed().SetTime(time.Hour)
	n.put(t, 0, "k", nil)
	n.Replica.MarkHoldsData()
	if err := n.Keyspace.Flush(t.Context(), -1); err != nil {
		t.Fatal(err)
	}
	soon(t, "the checkpoint", func() bool { return len(n.Backups.Flushed().List()) == 1 })
	dir := n.Backups.Flushed().List()[0].Dir
	disk.free.Store(7 * n.o.Storage.MemtableSize)
	soon(t, "its removal", func() bool { there, _ := vfs.Exists(disk, dir); return !there })
	if left := n.Backups.Flushed().List(); left != nil {
		t.Errorf("the node lists %v", left)
	}
}
