package storage

import (
	"testing"
	"testing/synctest"
	"time"

	"kvstore/storage/vfs"
)

// A crash has left the temporary file of a write that the caller repeats right after Open.
func TestOpenLeavesNewTemporaryFilesAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const name = "/data/clock"
		delays := map[vfs.Op]time.Duration{vfs.OpRemove: time.Second, vfs.OpSync: time.Minute}
		disk := &vfs.Faulty{FS: vfs.NewMem(), Inject: func(op vfs.Op, file string) error {
			if file == name+".tmp" {
				time.Sleep(delays[op])
			}
			return nil
		}}
		if err := disk.MkdirAll("/data"); err != nil {
			t.Fatal(err)
		}
		if err := vfs.WriteFile(disk, name+".tmp", nil); err != nil {
			t.Fatal(err)
		}
		d, err := Open("/data", Options{FS: disk})
		if err != nil {
			t.Fatal(err)
		}
		defer d.Close()
		if err := vfs.WriteFile(disk, name, nil); err != nil {
			t.Error(err)
		}
	})
}
