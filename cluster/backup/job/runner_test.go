package job

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"kvstore/cluster/backup"
	"kvstore/cluster/backup/repository"
	"kvstore/cluster/gossip/health"
	"kvstore/cluster/internal/pace"
	"kvstore/cluster/internal/work"
	"kvstore/cluster/replica/datadir"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
	"kvstore/storage"
	"kvstore/storage/key"
	"kvstore/storage/vfs"
)

// withoutNode returns the backups of a cluster with one member, which is only an engine. bucket may be nil.
func withoutNode(t *testing.T, bucket repository.Store) *Runner {
	t.Helper()
	dir, group := datadir.Dir{FS: vfs.NewMem(), Path: "data"}.Shared(), work.NewGroup(func() {})
	db, err := storage.Open(dir.Path, storage.Options{FS: dir.FS, Logger: zerolog.Nop()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		group.Close()
		group.Wait()
		if err := db.Close(); err != nil {
			t.Error(err)
		}
	})
	id, _, _, err := dir.Start("boot", datadir.Location{}, 1)
	if err := errors.Join(err, dir.SaveClock(1)); err != nil {
		t.Fatal(err)
	}
	self := ring.Member{ID: id.Node, Name: "alone", DC: "d", Rack: "r", Weight: 1, Incarnation: id.Incarnation}
	r, _, err := ring.Build(nil, []ring.Member{self}, ring.Options{ClusterID: 1, ClusterName: "c", Partitions: 8, N: 1})
	if err != nil {
		t.Fatal(err)
	}
	theRing := func() *ring.Ring { return r }
	b, err := Open(Options{
		Dir: dir, Identity: &id, Name: self.Name, ClusterName: r.ClusterName, Ring: theRing, DB: db,
		Calls:   call.New(call.Options{Self: id.Node, Ring: theRing, Name: func(ring.NodeID) string { return self.Name }, EndTurn: func() {}, Work: group}),
		Filling: func() int64 { return 0 }, Illnesses: func() []health.Finding { return nil },
		CatchUp: func(context.Context) error { return nil }, HasHole: func() bool { return false },
		OpenBucket: func(string) (repository.Store, error) { return bucket, nil },
		Pacer:      pace.New(func() pace.Load { return pace.Load{} }, 1), Nice: func() {}, Now: time.Now, Work: group, Logger: zerolog.Nop(),
	})
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// Of two nodes that write a backup to one directory one is refused, and harms nothing. An
// unfinished backup cannot be opened.
func TestADirectoryTakesOneBackup(t *testing.T) {
	t.Parallel()
	b := withoutNode(t, nil)
	if _, err := b.o.DB.Set(key.AppendUser(nil, 1, 0, []byte("k")), nil); err != nil {
		t.Fatal(err)
	}
	const dir = "/backup"
	claim, err := backup.NewClaim(b.o.Dir.FS, dir)
	if err != nil {
		t.Fatal(err)
	}
	if err := b.Start(dir); err == nil {
		t.Error("a claimed directory is taken")
	}
	if db, err := storage.Open(dir, storage.Options{FS: b.o.Dir.FS}); err == nil {
		t.Error("a claimed directory is opened")
		_ = db.Close()
	}
	if err := claim.Discard(); err != nil {
		t.Fatal(err)
	}
	if err := b.Start(dir); err != nil {
		t.Fatal(err)
	}
	for b.Last().Ended.IsZero() {
		time.Sleep(time.Millisecond)
	}
	last := b.Last()
	if last.Err != nil || last.Bytes != last.Total || last.Bytes != last.Manifest.Bytes() {
		t.Fatalf("the backup is %+v", last)
	}
	if names, err := b.o.Dir.FS.List(dir); err != nil || len(names) != len(last.Manifest.Files)+1 {
		t.Errorf("of %d files there are %q, %v", len(last.Manifest.Files), names, err)
	}
	if err := b.Start(dir); err == nil || !strings.Contains(err.Error(), "is not empty") {
		t.Errorf("once more: %v", err)
	}
}
