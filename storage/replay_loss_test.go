package storage

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/storage/manifest"
	"kvstore/storage/vfs"
)

// Damage with the shape of a torn write is a loss after Close, and a moment after the last sync.
func TestLostEndIsNotTorn(t *testing.T) {
	ends := map[string]func(*DB, *vfs.Mem){
		"closed": func(db *DB, _ *vfs.Mem) { _ = db.Close() },
		"idle": func(db *DB, disk *vfs.Mem) {
			time.Sleep(2*syncInterval + time.Millisecond)
			disk.LoseUnsynced()
			disk.Crash(rand.New(rand.NewPCG(1, 1)))
			_ = db.Close()
		},
	}
	damages := map[string]func([]byte) []byte{
		"last sector": func(d []byte) []byte {
			clear(d[(len(bytes.TrimRight(d, "\x00"))-1)/vfs.SectorSize*vfs.SectorSize:])
			return d
		},
		"last byte": func(d []byte) []byte { return d[:len(bytes.TrimRight(d, "\x00"))-1] },
		"all":       func([]byte) []byte { return nil },
	}
	for end, stop := range ends {
		for damage, change := range damages {
			for _, isManifest := range []bool{false, true} {
				t.Run(fmt.Sprint(end, ", ", damage, ", manifest ", isManifest), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						disk := vfs.NewMem()
						db, err := Open("/db", Options{FS: disk.View(), Fsync: SyncAlways})
						must(t, err)
						fill(t, db, 0, 50)
						must(t, db.NoteRepair()) // an edit whose loss no missing file shows
						name, _ := logOf(t, disk, "/db")
						if isManifest {
							name = db.name(manifest.Name(db.tree.manifest.Number()))
						}
						stop(db, disk)
						data, err := vfs.ReadFile(disk, name)
						must(t, errors.Join(err, vfs.WriteFile(disk, name, change(data))))
						_, err = Open("/db", Options{FS: disk})
						if found, ok := errors.AsType[*CorruptError](err); !ok || found.File != name {
							t.Fatalf("got %v, want damage in %s", err, name)
						}
					})
				})
			}
		}
	}
}

// An operator may delete the data and leave the other files.
func TestNewEngineIgnoresHowFarAnOldOneWas(t *testing.T) {
	disk := vfs.NewMem()
	db, err := Open("/db", Options{FS: disk})
	must(t, err)
	fill(t, db, 0, 5)
	must(t, db.Close())
	old, err := vfs.ReadFile(disk, "/db/"+manifest.SyncedName)
	must(t, errors.Join(err, Destroy(disk, "/db"), vfs.WriteFile(disk, "/db/"+manifest.SyncedName, old)))
	db, err = Open("/db", Options{FS: disk.View()})
	must(t, err)
	disk.LoseUnsynced()
	disk.Crash(rand.New(rand.NewPCG(1, 1)))
	_ = db.Close()
	db, err = Open("/db", Options{FS: disk})
	must(t, err)
	must(t, db.Close())
}

// On a full disk, an opening keeps the replayed logs. Whatever it has served, and whatever it has acknowledged since,
// must survive the next loss of power.
func TestKeptLogsSurviveAPowerLoss(t *testing.T) {
	for seed := range uint64(60) {
		synctest.Test(t, func(t *testing.T) {
			r, disk := rand.New(rand.NewPCG(seed, 1)), vfs.NewMem()
			open := func() *DB {
				o := reserveOptions(disk.View())
				o.Fsync = SyncAlways
				db, err := Open("/db", o)
				if err != nil {
					t.Fatalf("seed %d: %v", seed, err)
				}
				return db
			}
			db, had := open(), LSN(0)
			for range 3 {
				for i := range 1 + r.IntN(5) {
					_, err := db.SetUrgent(numbered(i), bytes.Repeat([]byte("v"), r.IntN(2000)), 0)
					if must(t, errors.Join(err, db.WriteLog())); r.IntN(3) == 0 {
						must(t, db.Commit())
						had = db.Appended()
					}
				}
				synctest.Wait()
				if disk.SetCapacity(disk.Used()); r.IntN(2) == 0 {
					disk.Kill()
				} else {
					disk.Crash(r)
				}
				_ = db.Close()
				if db = open(); db.Appended() < had {
					t.Fatalf("seed %d: %d operations are left of %d", seed, db.Appended(), had)
				}
				had = db.Appended()
			}
			must(t, db.Close())
		})
	}
}

// droppingDisk is a disk whose syncs of logs can fail as those of Linux do. The bytes stay readable, but no later sync
// writes them.
type droppingDisk struct {
	vfs.FS
	fails   atomic.Bool
	dropped atomic.Bool // no write has brought the bytes back
}

type droppingFile struct {
	vfs.File
	disk *droppingDisk
}

func (d *droppingDisk) Create(name string) (vfs.File, error) { return d.wrap(name, d.FS.Create) }

func (d *droppingDisk) OpenAppend(name string) (vfs.File, error) {
	return d.wrap(name, d.FS.OpenAppend)
}

func (d *droppingDisk) wrap(name string, open func(string) (vfs.File, error)) (vfs.File, error) {
	f, err := open(name)
	if err != nil || !strings.HasSuffix(name, ".log") {
		return f, err
	}
	return droppingFile{f, d}, nil
}

func (f droppingFile) WriteAt(p []byte, offset int64) (int, error) {
	if bytes.Contains(p, []byte("dropped")) {
		f.disk.dropped.Store(false)
	}
	return f.File.WriteAt(p, offset)
}

func (f droppingFile) Sync() error {
	if f.disk.fails.Load() {
		f.disk.dropped.Store(true)
		return &vfs.SyncError{Err: syscall.EIO}
	}
	return f.File.Sync()
}

func TestKeptLogIsWrittenAgainAfterAFailedSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := vfs.NewMem()
		disk := &droppingDisk{FS: mem}
		db, err := Open("/db", reserveOptions(disk))
		must(t, err)
		synctest.Wait()
		disk.fails.Store(true)
		mustSet(t, db, "a", "dropped")
		if err := db.Sync(); !errors.Is(err, ErrReadOnly) {
			t.Fatalf("a failed sync is %v", err)
		}
		_ = db.Close()
		disk.fails.Store(false)
		mem.SetCapacity(mem.Used())
		db, err = Open("/db", reserveOptions(disk))
		must(t, err)
		if db.Durable() != 1 || disk.dropped.Load() {
			t.Errorf("%d operations count as durable; the disk lacks one: %v", db.Durable(), disk.dropped.Load())
		}
		must(t, db.Close())
	})
}

// Another program takes all space after each opening, also that of the reserve for deletions.
func TestFullDiskOpensAgainAndAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		for round := range 6 {
			o := reserveOptions(disk.View())
			o.Reserve = 16 << 20
			db, err := Open("/db", o)
			if err != nil {
				t.Fatalf("opening %d: %v", round, err)
			}
			if round == 0 {
				fill(t, db, 0, 10)
			}
			synctest.Wait()
			disk.Kill()
			_ = db.Close()
			disk.SetCapacity(disk.Used())
		}
	})
}
