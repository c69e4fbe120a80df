package node

import (
	"context"
	"errors"
	"io"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"kvstore/cluster/backup/job"
	"kvstore/cluster/backup/repository"
	"kvstore/storage/key"
	"kvstore/storage/vfs"
)

// watchedStore calls a function before it takes a file.
type watchedStore struct {
	repository.Store
	before func(ctx context.Context, name string)
}

func (s *watchedStore) Put(ctx context.Context, name string, content io.Reader, size int64) error {
	s.before(ctx, name)
	return s.Store.Put(ctx, name, content, size)
}

// stagedBackup is the directory that holds a backup of openAlone while it is sent.
const stagedBackup = "data/backup.tmp"

// openWatched starts a node whose bucket is a watchedStore.
func openWatched(t *testing.T, disk vfs.FS) (*Node, *watchedStore) {
	store := &watchedStore{Store: repository.Dir(t.TempDir())}
	return openAloneOn(t, disk, func(o *Options) { o.OpenBucket = func(string) (repository.Store, error) { return store, nil } }), store
}

// backUp writes a key at a node of openWatched, and backs it up.
func (s *watchedStore) backUp(t *testing.T, n *Node, before func(ctx context.Context, name string)) error {
	s.before = before
	if _, err := n.Storage.Set(key.AppendUser(nil, 1, 0, []byte("k")), []byte("v")); err != nil {
		t.Fatal(err)
	}
	_, _, err := n.Backups.BackUpTo(t.Context(), job.RepositoryBackup{Location: "bucket", Progress: func(string, int64, int64) {}})
	return err
}

func TestBackupGivesWayToWrites(t *testing.T) {
	t.Parallel()
	disk := &shrinkingDisk{FS: vfs.NewMem()}
	disk.free.Store(1 << 40)
	n, store := openWatched(t, disk)
	err := store.backUp(t, n, func(ctx context.Context, name string) {
		if !strings.Contains(name, ".sst") {
			return
		}
		if n.Backups.GiveWay(); ctx.Err() != nil || n.Backups.HeldBytes() > 0 {
			return // another table has given it up
		}
		if err := vfs.WriteFile(disk, filepath.Join(stagedBackup, "999999.sst"), []byte("replaced since")); err != nil {
			t.Error(err)
		}
		if n.Backups.GiveWay(); ctx.Err() != nil || n.Backups.HeldBytes() == 0 {
			t.Errorf("with much room it holds %d bytes: %v", n.Backups.HeldBytes(), ctx.Err())
		}
		disk.free.Store(n.o.Storage.MemtableSize)
		<-ctx.Done()
	})
	if !hasText(err, "the backup was given up, because writes need the disk space that it holds") {
		t.Errorf("the backup has ended with %v", err)
	}
	soon(t, "its removal", func() bool { return n.Backups.HeldBytes() == 0 })
}

func TestBackupIsNotGivenUpForTheSpaceOfAnotherCheckpoint(t *testing.T) {
	t.Parallel()
	disk := &shrinkingDisk{FS: vfs.NewMem()}
	disk.free.Store(1 << 40)
	n, store := openWatched(t, disk)
	var once sync.Once
	err := store.backUp(t, n, func(_ context.Context, name string) {
		if !strings.Contains(name, ".sst") {
			return
		}
		once.Do(func() {
			other, own := filepath.Join(n.dir.Path, "of-another-checkpoint"), filepath.Join(stagedBackup, "999999.sst")
			if err := errors.Join(vfs.WriteFile(disk, other, []byte("replaced since")), disk.Link(other, own)); err != nil {
				t.Error(err)
			}
			disk.free.Store(n.o.Storage.MemtableSize)
			n.Backups.GiveWay()
			disk.free.Store(1 << 40)
		})
	})
	if err != nil {
		t.Errorf("the backup has ended with %v", err)
	}
}
