package storage

import (
	"errors"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"kvstore/storage/vfs"
)

// A second sync would succeed, and confirm the pages that the first one has lost.
func TestCloseRepeatsNoSyncThatFailsMeanwhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var isArmed atomic.Bool
		fail := make(chan struct{})
		fs := &vfs.Faulty{FS: vfs.NewMem(), Inject: func(op vfs.Op, name string) error {
			if op == vfs.OpSync && strings.HasSuffix(name, ".log") && isArmed.Swap(false) {
				<-fail
				return syscall.EIO
			}
			return nil
		}}
		db, err := Open("/db", tinyOptions(fs, SyncAlways))
		if err != nil {
			t.Fatal(err)
		}
		var b Batch
		b.Set([]byte("key"), []byte("value"))
		write, err := db.Apply(&b)
		if err != nil {
			t.Fatal(err)
		}
		synctest.Wait() // the next log is prepared in the background, and its sync must not get the error
		isArmed.Store(true)
		db.SyncTo(write, func(error) {})
		synctest.Wait()
		closed := make(chan error)
		go func() { closed <- db.Close() }()
		synctest.Wait()
		close(fail)
		if err := <-closed; !errors.Is(err, syscall.EIO) || db.Durable() >= write {
			t.Errorf("Close returns %v, and operation %d is durable; want the disk's error, and one before %d", err, db.Durable(), write)
		}
	})
}
