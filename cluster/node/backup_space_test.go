package node

import (
	"context"
	"errors"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"kvstore/cluster/node/backup/repository"
	"kvstore/storage/key"
	"kvstore/storage/vfs"
)

// watchedStore calls a function before it takes a file.
type watchedStore struct {
	repository.Store
	before func(ctx context.Context, name string)
}

func (s watchedStore) Put(ctx context.Context, name string, content io.Reader, size int64) error {
	s.before(ctx, name)
	return s.Store.Put(ctx, name, content, size)
}

// backUpWatched writes a key, and backs it up to a watchedStore.
func backUpWatched(t *testing.T, n *Node, before func(ctx context.Context, name string)) error {
	store := watchedStore{repository.Dir(t.TempDir()), before}
	n.backups.openBucket = func(string) (repository.Store, error) { return store, nil }
	if _, err := n.db.Set(key.AppendUser(nil, 1, 0, []byte("k")), []byte("v")); err != nil {
		t.Fatal(err)
	}
	_, _, err := n.BackUpTo(t.Context(), RepositoryBackup{Location: "bucket", Progress: func(string, int64, int64) {}})
	return err
}

func TestBackupUnlinksWhatTheRepositoryHas(t *testing.T) {
	t.Parallel()
	n := openAlone(t)
	var last []string // before the last file, which describes the backup
	err := backUpWatched(t, n, func(_ context.Context, name string) {
		if s := n.backups.staged.Load(); s != nil && s.upload.hasEnded() {
			last, _ = n.dir.FS.List(n.backups.stagedDir())
		}
	})
	if err != nil || len(last) == 0 || slices.ContainsFunc(last, isTable) {
		t.Errorf("the staged backup has %v at its end: %v", last, err)
	}
}

func (u *upload) hasEnded() bool {
	select {
	case <-u.ended:
		return true
	default:
		return false
	}
}

func TestBackupGivesWayToWrites(t *testing.T) {
	t.Parallel()
	disk := &shrinkingDisk{FS: vfs.NewMem()}
	disk.free.Store(1 << 40)
	n := openAloneOn(t, disk)
	err := backUpWatched(t, n, func(ctx context.Context, name string) {
		if !strings.Contains(name, ".sst") {
			return
		}
		if n.backups.giveWay(); ctx.Err() != nil || n.HeldByBackups() > 0 {
			return // another table has given it up
		}
		if err := vfs.WriteFile(disk, filepath.Join(n.backups.stagedDir(), "999999.sst"), []byte("replaced since")); err != nil {
			t.Error(err)
		}
		if n.backups.giveWay(); ctx.Err() != nil || n.HeldByBackups() == 0 {
			t.Errorf("with much room it holds %d bytes: %v", n.HeldByBackups(), ctx.Err())
		}
		disk.free.Store(n.o.Storage.MemtableSize)
		<-ctx.Done()
	})
	if !says(err, errNoRoom) {
		t.Errorf("the backup has ended with %v", err)
	}
	soon(t, "its removal", func() bool { return n.HeldByBackups() == 0 })
}

func TestBackupIsNotGivenUpForTheSpaceOfAnotherCheckpoint(t *testing.T) {
	t.Parallel()
	disk := &shrinkingDisk{FS: vfs.NewMem()}
	disk.free.Store(1 << 40)
	n := openAloneOn(t, disk)
	var once sync.Once
	err := backUpWatched(t, n, func(_ context.Context, name string) {
		if !strings.Contains(name, ".sst") {
			return
		}
		once.Do(func() {
			other, own := filepath.Join(n.dir.Path, "of-another-checkpoint"), filepath.Join(n.backups.stagedDir(), "999999.sst")
			if err := errors.Join(vfs.WriteFile(disk, other, []byte("replaced since")), disk.Link(other, own)); err != nil {
				t.Error(err)
			}
			disk.free.Store(n.o.Storage.MemtableSize)
			n.backups.giveWay()
			disk.free.Store(1 << 40)
		})
	})
	if err != nil {
		t.Errorf("the backup has ended with %v", err)
	}
}
