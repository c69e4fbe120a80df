package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"kvstore/storage/vfs"
)

// A batch of many small records holds up other writers as long as a large value would.
func TestBatchOfManyRecordsIsStaged(t *testing.T) {
	db, err := Open("/db", Options{FS: vfs.NewMem()})
	must(t, err)
	var pages, keys Batch
	for i := range defaultStageFrom / opCost {
		k := binary.BigEndian.AppendUint64(nil, uint64(i))
		pages.Set(k, []byte("page"))
		keys.SetSum(k, nil, 1)
	}
	if !db.isLarge(&pages) || db.isLarge(&keys) {
		t.Errorf("staged: pages %v, keys of clients %v", db.isLarge(&pages), db.isLarge(&keys))
	}
	first := make([]byte, 8)
	pages.Set(first, []byte("later"))
	_, err = db.Apply(&pages)
	must(t, err)
	if got, _, err := db.Get(nil, first); err != nil || string(got) != "later" {
		t.Errorf("the key with two records has %q, %v", got, err)
	}
	must(t, db.Close())
}

// While the disk works on a large value, others write and commit more than a memtable takes. The
// large value then is the newest of its key.
func TestLargeWriteHoldsUpNoOtherWriter(t *testing.T) {
	for _, policy := range []SyncPolicy{SyncEverySecond, SyncAlways} {
		for _, outcome := range []error{nil, errors.New("the disk fails")} {
			synctest.Test(t, func(t *testing.T) {
				disk, slow, resume := vfs.NewMem(), new(atomic.Bool), make(chan error)
				db, err := Open("/db", tinyOptions(&vfs.Faulty{FS: disk.View(), Inject: func(op vfs.Op, name string) error {
					if op == vfs.OpWrite && strings.HasSuffix(name, ".log") && slow.Swap(false) {
						return <-resume
					}
					return nil
				}}, policy))
				must(t, err)
				write := func(key, value string) {
					_, err := db.Set([]byte(key), []byte(value))
					if err = errors.Join(err, db.Commit()); err != nil {
						t.Error(err)
					}
				}
				synctest.Wait()
				slow.Store(true)
				want := map[string]string{"key": strings.Repeat("large", 20_000)}
				go write("key", want["key"])
				synctest.Wait()
				var written atomic.Bool
				for i := range 10 {
					want[fmt.Sprint("small", i)] = strings.Repeat("v", 1000)
				}
				go func() {
					for i := range 10 {
						write(fmt.Sprint("small", i), strings.Repeat("v", 1000))
					}
					write("key", "older")
					written.Store(true)
				}()
				if synctest.Wait(); !written.Load() {
					t.Error("small writes wait for the large one")
				}
				resume <- outcome // after an error the ordinary path writes it
				synctest.Wait()
				wantAll(t, db, want)
				disk.Kill()
				_ = db.Close() // its files are gone
				db, err = Open("/db", tinyOptions(disk.View(), policy))
				must(t, err)
				wantAll(t, db, want)
				must(t, db.Close())
			})
		}
	}
}
