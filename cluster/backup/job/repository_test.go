package job

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"kvstore/cluster/backup/repository"
	"kvstore/cluster/ring"
	"kvstore/storage/key"
)

func TestMembersOfABackup(t *testing.T) {
	var members []ring.Member
	for i, name := range strings.Fields("e1 e2 e3 w1 w2 w3") {
		members = append(members, ring.Member{ID: ring.NodeID(i + 1), Name: name, DC: name[:1], Rack: "r", Weight: 1, Incarnation: 1})
	}
	r, _, err := ring.Build(nil, members, ring.Options{ClusterID: 1, ClusterName: "c", Partitions: 8, PerDC: []ring.DCReplicas{{DC: "e", N: 3}, {DC: "w", N: 3}}})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range [][3]string{
		{"", "", "6 parts, 6 rest, minority false"},
		{"", "e1 w1", "4 parts, 4 rest, minority false"},
		{"", "w1 w2 w3", "w1, w2, w3 cannot be reached"},
		{"", "e1 filling:w1", "4 parts, 5 rest, minority false"},
		{"", "w1 w2 filling:w3", "w1, w2, w3 cannot be reached or lacks data"},
		{"e", "", "3 parts, 6 rest, minority false"},
		{"e", "e1", "2 parts, 5 rest, minority true"},
		{"e", "w1 w2 w3", "3 parts, 0 rest, minority true"},
		{"e", "e1 e2 w1", "e1, e2 cannot be reached"},
		{"north", "", `data centre "north" has no replica`},
	} {
		incomplete := map[ring.NodeID]bool{}
		for _, m := range r.Members {
			incomplete[m.ID] = strings.Contains(c[1], "filling:"+m.Name)
		}
		chosen, err := chooseMembers(r, c[0], func(id ring.NodeID) bool { return !slices.Contains(strings.Fields(c[1]), r.Member(id).Name) }, incomplete)
		got := fmt.Sprintf("%d parts, %d rest, minority %v", len(chosen.parts), len(chosen.resting), chosen.isMinority)
		if err != nil {
			got = err.Error()
		}
		if !strings.HasPrefix(got, c[2]) {
			t.Errorf("dc %q without %q: %s", c[0], c[1], got)
		}
	}
}

// hangingStore takes no table while it hangs.
type hangingStore struct {
	repository.Store
	hangs atomic.Bool
}

func (s *hangingStore) Put(ctx context.Context, name string, content io.Reader, size int64) error {
	if s.hangs.Load() && strings.Contains(name, ".sst") {
		<-ctx.Done()
		return ctx.Err()
	}
	return s.Store.Put(ctx, name, content, size)
}

// A backup reads and sends a table once, even if its first attempt is given up.
func TestRepositoryGetsOnlyNewTables(t *testing.T) {
	t.Parallel()
	const size = 1 << 20
	store := &hangingStore{Store: repository.Dir(t.TempDir())}
	b := withoutNode(t, store)
	value := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(value) // it never fails
	if _, err := b.o.DB.Set(key.AppendUser(nil, 1, 0, []byte("k")), value); err != nil {
		t.Fatal(err)
	}
	for i, want := range []struct{ reads, sends, ends bool }{{true, true, false}, {false, true, true}, {false, false, true}} {
		ctx, cancel := context.WithCancel(t.Context())
		totals := map[string]int64{}
		store.hangs.Store(!want.ends)
		_, _, err := b.BackUpTo(ctx, RepositoryBackup{Location: "bucket", Progress: func(step string, _, total int64) {
			if totals[step] = total; step == "send" && total > 0 && !want.ends {
				cancel()
			}
		}})
		cancel()
		if (totals["sum"] > size) != want.reads || (totals["send"] > size) != want.sends || (err == nil) != want.ends {
			t.Fatalf("backup %d: %v, %v", i, totals, err)
		}
		if b.BackedUp().IsZero() == want.ends || !b.o.Dir.BackedUp().Equal(b.BackedUp().Truncate(1e6)) {
			t.Errorf("backup %d: the last good one is of %v, and on the disk %v", i, b.BackedUp(), b.o.Dir.BackedUp())
		}
	}
}

// awayOnce is a store that one listing of the locks finds away.
type awayOnce struct {
	repository.Store
	lists atomic.Int64
}

func (s *awayOnce) List(ctx context.Context, folder string, each func(repository.Object)) error {
	const ofReach = 2 // the first one takes the lock
	if folder == "locks/" && s.lists.Add(1) == ofReach {
		return repository.ErrAway
	}
	return s.Store.List(ctx, folder, each)
}

func TestBackupWaitsForANodeWhoseStoreIsAway(t *testing.T) {
	t.Parallel()
	b := withoutNode(t, &awayOnce{Store: repository.Dir(t.TempDir())})
	if _, _, err := b.BackUpTo(t.Context(), RepositoryBackup{Location: "bucket", Progress: func(string, int64, int64) {}}); err != nil {
		t.Error(err)
	}
}

// listingStore lists the staged backup whenever it takes a file after the upload.
type listingStore struct {
	repository.Store
	b    *Runner
	last []string
}

func (l *listingStore) Put(ctx context.Context, name string, content io.Reader, size int64) error {
	if s := l.b.staged.Load(); s != nil && s.upload.hasEnded() {
		l.last, _ = l.b.o.Dir.FS.List(l.b.stagedDir())
	}
	return l.Store.Put(ctx, name, content, size)
}

func (u *upload) hasEnded() bool {
	select {
	case <-u.ended:
		return true
	default:
		return false
	}
}

func TestBackupUnlinksWhatTheRepositoryHas(t *testing.T) {
	t.Parallel()
	store := &listingStore{Store: repository.Dir(t.TempDir())}
	b := withoutNode(t, store)
	store.b = b
	if _, err := b.o.DB.Set(key.AppendUser(nil, 1, 0, []byte("k")), []byte("v")); err != nil {
		t.Fatal(err)
	}
	_, _, err := b.BackUpTo(t.Context(), RepositoryBackup{Location: "bucket", Progress: func(string, int64, int64) {}})
	if err != nil || len(store.last) == 0 || slices.ContainsFunc(store.last, isTable) {
		t.Errorf("the staged backup has %v at its end: %v", store.last, err)
	}
}
