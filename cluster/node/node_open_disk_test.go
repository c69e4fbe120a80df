package node

import (
	"context"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"kvstore/cluster/replica/datadir"
	"kvstore/storage"
	"kvstore/storage/vfs"
)

// cutLastRecord takes the last byte from the oldest log of a directory.
func cutLastRecord(t *testing.T, o Options) {
	t.Helper()
	files, err := storage.ListFiles(o.Storage.FS, o.Dir)
	if err != nil {
		t.Fatal(err)
	}
	name := filepath.Join(o.Dir, storage.LogName(files.Logs[0]))
	log, err := vfs.ReadFile(o.Storage.FS, name)
	if err == nil {
		err = vfs.WriteFile(o.Storage.FS, name, log[:len(log)-1])
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestOnlyNodeRefusesToStartAfterALoss(t *testing.T) {
	t.Parallel()
	disk := vfs.NewMem()
	o := aloneOptions(disk)
	shut(t, openAt(t, o))
	cutLastRecord(t, o)
	before, _ := disk.List(o.Dir)
	if _, err := Open(o); !storage.IsCorrupt(err) {
		t.Fatalf("got %v, want damage", err)
	}
	if after, _ := disk.List(o.Dir); !slices.Equal(before, after) {
		t.Errorf("the files were %v, and are %v", before, after)
	}
}

// A salvaged log looks whole. Wherever the power fails during that start, the next one must know of the loss.
func TestPowerFailureHidesNoLoss(t *testing.T) {
	t.Parallel()
	m, o := besideAt(t, openAlone(t), datadir.Location{})
	shut(t, m)
	cutLastRecord(t, o)
	disk, r := o.Storage.FS.(*vfs.Mem), rand.New(rand.NewPCG(1, 1))
	var ruins []*vfs.Mem
	o.Storage.Reserve, o.Storage.FS = 0, disk
	n := newNode(o)
	n.dir.FS = &vfs.Faulty{FS: disk, Inject: func(op vfs.Op, _ string) error {
		if op.Mutates() {
			ruins = append(ruins, disk.Clone(), disk.CrashClone(r))
		}
		return nil
	}}
	db, err := n.openOrSalvage()
	if err != nil {
		t.Fatal(err)
	}
	if err := db.Close(); err != nil || len(ruins) < 20 {
		t.Fatalf("%d moments of a salvage: %v", len(ruins), err)
	}
	for i, ruin := range append(ruins, disk) {
		o.Storage.FS = ruin
		db, err := newNode(o).openOrSalvage()
		if err != nil {
			t.Fatalf("moment %d: %v", i, err)
		}
		if isKnown := db.Repaired(); db.Close() != nil || !isKnown {
			t.Fatalf("moment %d: the engine counts as whole", i)
		}
	}
}

// The engine has opened with room to spare. Then its own work, or another program, takes that room.
func TestStartOutlastsADiskThatFills(t *testing.T) {
	t.Parallel()
	for _, file := range []string{datadir.IdentityName + ".tmp", ".log"} {
		t.Run(file, func(t *testing.T) {
			disk := vfs.NewMem()
			o := aloneOptions(disk.View())
			o.Storage.Reserve = fullReserve
			n := openAt(t, o)
			soon(t, "the reserve", func() bool {
				held, _ := vfs.Exists(disk, filepath.Join(o.Dir, "RESERVE"))
				return held
			})
			disk.Kill()
			_ = n.Shutdown(context.Background())
			var writes, left atomic.Int32
			o.Testing.BootID = "after a power failure"
			left.Store(1)
			o.Storage.FS = &vfs.Faulty{FS: disk, Inject: func(op vfs.Op, name string) error {
				if op == vfs.OpWrite && strings.HasSuffix(name, datadir.IdentityName+".tmp") {
					writes.Add(1)
				}
				if op == vfs.OpWrite && writes.Load() > 0 && strings.HasSuffix(name, file) && left.Add(-1) == 0 {
					disk.SetCapacity(disk.Used())
				}
				return nil
			}}
			n = openAt(t, o)
			_ = n.Shutdown(context.Background()) // it may find no space
		})
	}
}
