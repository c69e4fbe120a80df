package storage

import (
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"kvstore/storage/vfs"
)

func TestValueIsNoGarbageWhileItsKeyIsUnreadable(t *testing.T) {
	var unreadable atomic.Value
	o := reclaimOptions(vfs.NewMem(), SyncNever)
	o.FS = &vfs.Faulty{FS: o.FS, Inject: func(op vfs.Op, name string) error {
		if op == vfs.OpRead && unreadable.Load() == name {
			return syscall.EIO
		}
		return nil
	}}
	db, err := Open("/db", o)
	must(t, err)
	defer db.Close()
	db.SeparateIf(fromOneKB)
	mustSet(t, db, "key", strings.Repeat("v", longSize))
	must(t, db.Flush())
	s := db.acquire()
	defer s.release()
	for keys := range s.version.tablesFor([]byte("key")) {
		unreadable.Store(db.name(tableName(keys.Number)))
	}
	kept := db.referencedIn(s.version.values[0], s.version)
	defer kept.Close()
	if !kept.First() && kept.Err() == nil {
		t.Error("a collection would drop the value")
	}
}
