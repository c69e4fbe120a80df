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
	n.SetKeepFlushed(time.Hour)
	n.put(t, 0, "k", nil)
	n.replica.MarkHoldsData()
	if err := n.FlushDB(t.Context(), -1); err != nil {
		t.Fatal(err)
	}
	soon(t, "the checkpoint", func() bool { return len(n.Flushed()) == 1 })
	dir := n.Flushed()[0].Dir
	disk.free.Store(7 * n.o.Storage.MemtableSize)
	soon(t, "its removal", func() bool { there, _ := vfs.Exists(disk, dir); return !there })
	if left := n.Flushed(); left != nil {
		t.Errorf("the node lists %v", left)
	}
}
