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

// Many checkpoints with few writes between them rewrite no old table, and every version of a key keeps its order.
func TestCheckpointsLeaveOldTablesAlone(t *testing.T) {
	const keys, rounds = 2000, 40
	db, err := Open("/db", Options{FS: vfs.NewMem(), Compression: "none"})
	must(t, err)
	defer db.Close()
	name := func(i int) []byte { return key.AppendUser(nil, uint64(i)<<32, 0, []byte("k")) }
	for i := range keys {
		_, err := db.Set(name(i), make([]byte, 1000))
		must(t, err)
	}
	must(t, db.Flush())
	for round := range rounds {
		_, err := db.Set(name(0), fmt.Append(nil, round))
		_, deleted := db.Delete(name(keys - 1 - round))
		must(t, errors.Join(err, deleted, db.Checkpoint(t.Context(), fmt.Sprint("/", round))))
		for db.compactOnce() || db.compactor.waitForOthers() {
		}
		got, _, err := db.Get(nil, name(0))
		_, isBack, lookup := db.Get(nil, name(keys-1))
		if must(t, errors.Join(err, lookup)); string(got) != fmt.Sprint(round) || isBack {
			t.Fatalf("round %d: %.10q, and the deleted key is back: %v", round, got, isBack)
		}
	}
	if written, tables := db.metrics.compactionWrites.Load(), len(db.state.Load().version.levels[0]); written > keys*1000/10 || tables > 10 {
		t.Errorf("merges have written %d bytes, and left %d tables in level 0", written, tables)
	}
}
