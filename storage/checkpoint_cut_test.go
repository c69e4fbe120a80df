package storage

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"kvstore/storage/key"
	"kvstore/storage/vfs"
)

// A cut has exactly the writes before it, however many flushes and merges come before its checkpoint.
func TestCutHasNoLaterWrite(t *testing.T) {
	disk, release := vfs.NewMem(), make(chan struct{})
	db, err := Open("/db", Options{FS: &vfs.Faulty{FS: disk, Inject: func(op vfs.Op, name string) error {
		if op == vfs.OpWrite && strings.HasSuffix(name, ".sst") {
			<-release
		}
		return nil
	}}})
	must(t, err)
	defer db.Close()
	k := key.AppendUser(nil, 1, 0, []byte("k"))
	set := func(value string) {
		_, err := db.Set(k, []byte(value))
		must(t, err)
	}
	cuts := map[string]*Cut{}
	cut := func(want string) {
		cuts[want], err = db.Cut()
		must(t, err)
	}
	set("in memory")
	cut("in memory") // it returns although no table can be written
	set("later")
	close(release)
	for i := range 10 {
		set(fmt.Sprint("flushed ", i))
		must(t, db.Flush())
		if i%4 == 0 {
			cut(fmt.Sprint("flushed ", i))
		}
	}
	set("last")
	for want, c := range cuts {
		must(t, c.Checkpoint("/"+want))
		c.Close()
		other, err := Open("/"+want, Options{FS: disk})
		must(t, err)
		got, _, err := other.Get(nil, k)
		if must(t, errors.Join(err, other.Close())); string(got) != want {
			t.Errorf("the cut after %q has %q", want, got)
		}
	}
}
