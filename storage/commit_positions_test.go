package storage

import (
	"errors"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"kvstore/storage/key"
	"kvstore/storage/vfs"
)

const watchedToken = 5<<48 | 0x1234

func keyAt(token uint64) []byte { return key.AppendUser(nil, token, 0, []byte("k")) }

func openAlways(t *testing.T, fs vfs.FS) *DB {
	t.Helper()
	db, err := Open("/db", tinyOptions(fs, SyncAlways))
	must(t, err)
	return db
}

func losePower(disk *vfs.Mem) {
	disk.LoseUnsynced()
	disk.Crash(rand.New(rand.NewPCG(1, 1)))
}

func TestLastWrite(t *testing.T) {
	own, other, system := keyAt(watchedToken), keyAt(watchedToken+1), key.AppendSystem(nil, key.FirstSpace, keyAt(watchedToken)[1:])
	patched, large := make([]byte, minPatched), make([]byte, 5000)
	bound := func(token uint64) []byte { return key.AppendToken(nil, token) }
	set := func(k, value []byte) func(*DB) (LSN, error) {
		return func(db *DB) (LSN, error) { return db.Set(k, value) }
	}
	batch := func(last func(*Batch)) func(*DB) (LSN, error) {
		var b Batch
		b.Set(other, nil)
		last(&b)
		return func(db *DB) (LSN, error) { return db.Apply(&b) }
	}
	dropRange := func(lo, hi []byte) func(*DB) (LSN, error) {
		return func(db *DB) (LSN, error) { err := db.DropRange(lo, hi); return db.Appended(), err }
	}
	for name, c := range map[string]struct {
		write func(*DB) (LSN, error)
		moves bool
	}{
		"set":                  {set(own, nil), true},
		"set with a sum":       {func(db *DB) (LSN, error) { return db.SetSum(own, nil, 1) }, true},
		"delete":               {func(db *DB) (LSN, error) { return db.Delete(own) }, true},
		"patch":                {set(own, patched), true},
		"large value":          {set(own, large), true},
		"page":                 {set(key.AppendPage(nil, watchedToken, 1, 1), nil), true},
		"same class":           {set(keyAt(watchedToken+Classes), nil), true},
		"set in a batch":       {batch(func(b *Batch) { b.Set(own, nil) }), true},
		"delete in a batch":    {batch(func(b *Batch) { b.Delete(own) }), true},
		"patch in a batch":     {batch(func(b *Batch) { b.Set(own, patched) }), true},
		"range in the token":   {dropRange(own, key.AppendPagesEnd(nil, watchedToken)), true},
		"range around it":      {dropRange(bound(watchedToken-1), bound(watchedToken+1)), true},
		"range of all keys":    {dropRange(bound(0), bound(1<<key.TokenBits)), true},
		"other class":          {set(other, nil), false},
		"patch of other class": {set(other, patched), false},
		"range in other class": {dropRange(other, key.AppendPagesEnd(nil, watchedToken+1)), false},
		"system key":           {set(system, nil), false},
		"short system key":     {batch(func(b *Batch) { b.Set(system[:2], nil) }), false},
		"range of system keys": {dropRange(system[:1], system), false},
	} {
		t.Run(name, func(t *testing.T) {
			db := openAlways(t, vfs.NewMem())
			defer db.Close()
			db.PatchIf(func(_, value []byte) bool { return len(value) == len(patched) })
			want, err := db.Set(own, []byte("old"))
			must(t, err)
			last, err := c.write(db)
			if must(t, err); c.moves {
				want = last
			}
			if got := db.LastWrite(watchedToken); got != want {
				t.Errorf("got operation %d of %d, want %d", got, last, want)
			}
		})
	}
}

// No sync can reach an operation before it is visible, so a read must not wait for it.
func TestLastWriteIsVisible(t *testing.T) {
	db := openAlways(t, vfs.NewMem())
	defer db.Close()
	last, err := db.Set(keyAt(watchedToken), nil)
	must(t, err)
	db.lastWrites.note(keyAt(watchedToken), uint64(last)+1)
	if got := db.LastWrite(watchedToken); got != last {
		t.Errorf("got operation %d, want %d", got, last)
	}
}

func TestSyncToEndsWithItsSync(t *testing.T) {
	for _, policy := range []SyncPolicy{SyncAlways, SyncEverySecond} {
		for _, outcome := range []error{nil, errors.New("the disk fails")} {
			synctest.Test(t, func(t *testing.T) {
				slow, resume, results := new(atomic.Bool), make(chan error, 1), make(chan error, 1)
				db, err := Open("/db", tinyOptions(&vfs.Faulty{FS: vfs.NewMem(), Inject: func(op vfs.Op, name string) error {
					if op == vfs.OpSync && strings.HasSuffix(name, ".log") && slow.Swap(false) {
						return <-resume
					}
					return nil
				}}, policy))
				must(t, err)
				defer db.Close()
				synctest.Wait()
				slow.Store(true)
				first, err := db.Set(keyAt(watchedToken), nil)
				must(t, err)
				db.SyncTo(first, func(err error) { results <- err })
				if synctest.Wait(); slow.Load() || len(results) > 0 || db.Durable() >= first {
					t.Errorf("%v: before the sync ends: %d results, and operation %d is durable", policy, len(results), db.Durable())
				}
				_, err = db.Set(keyAt(watchedToken), nil) // The sync has begun without this write.
				must(t, err)
				resume <- outcome
				want := first
				if outcome != nil {
					want--
				}
				if err := <-results; (err == nil) != (outcome == nil) || db.Durable() != want {
					t.Errorf("%v: %v, and operation %d is durable; want %v and %d", policy, err, db.Durable(), outcome, want)
				}
			})
		}
	}
}

func TestSyncToOfAClosedEngine(t *testing.T) {
	db := openAlways(t, vfs.NewMem())
	must(t, db.Close())
	var got error
	if db.SyncTo(1, func(err error) { got = err }); !errors.Is(got, ErrClosed) {
		t.Errorf("got %v, want ErrClosed", got)
	}
}

// No read waits for a replayed write, so the disk must have it even if only the process has died.
func TestReplayedWritesAreDurable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		db := openAlways(t, disk.View())
		last, err := db.Set(keyAt(watchedToken), []byte("unflushed"))
		must(t, errors.Join(err, db.WriteLog()))
		for _, end := range []func(){disk.Kill, func() { losePower(disk) }} {
			end()
			_ = db.Close() // Its disk is gone.
			db = openAlways(t, disk.View())
			if got, _, err := db.Get(nil, keyAt(watchedToken)); err != nil || string(got) != "unflushed" {
				t.Errorf("the key has %q, %v", got, err)
			}
			if db.Durable() != last || db.LastWrite(watchedToken) > last {
				t.Errorf("operation %d is durable, and a read waits for %d; want %d", db.Durable(), db.LastWrite(watchedToken), last)
			}
		}
		defer db.Close()
		if next, err := db.Delete(keyAt(watchedToken)); err != nil || db.LastWrite(watchedToken) != next || db.Durable() >= next {
			t.Errorf("after operation %d a read waits for %d, and %d is durable: %v", next, db.LastWrite(watchedToken), db.Durable(), err)
		}
	})
}

// crashAtAdded is a Publisher that copies what a loss of power would leave when a record becomes visible.
type crashAtAdded struct{ disk, left *vfs.Mem }

func (*crashAtAdded) Exclusively(fn func()) bool { fn(); return true }

func (c *crashAtAdded) Added(_, _ []byte) (uint64, []byte) {
	c.left = c.disk.Clone()
	losePower(c.left)
	return 1, nil
}

// An Ingest has no operation for which a read could wait.
func TestIngestedRecordIsDurableWhenItAppears(t *testing.T) {
	p := &crashAtAdded{disk: vfs.NewMem()}
	db := openAlways(t, p.disk)
	defer db.Close()
	_, err := db.Set(keyAt(0), nil)
	must(t, err)
	g, err := db.NewIngest(keyAt(watchedToken), keyAt(watchedToken+1))
	must(t, err)
	defer g.Close()
	_, err = g.Add(keyAt(watchedToken), []byte("ingested"), nil)
	must(t, errors.Join(err, g.Commit(p)))
	after := openAlways(t, p.left)
	defer after.Close()
	if got, _, err := after.Get(nil, keyAt(watchedToken)); err != nil || string(got) != "ingested" {
		t.Errorf("the key has %q, %v", got, err)
	}
}
