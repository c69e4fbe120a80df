package repository

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/backup"
	"kvstore/storage/vfs"
)

var errGone = errors.New("the store is gone")

// memory is a store that can stop working, as it does for a process that is killed.
type memory struct {
	mu      sync.Mutex
	objects map[string]stored
	changes int           // that are left; negative for any number
	behind  time.Duration // how far its clock is
}

type stored struct {
	content  []byte
	modified time.Time
	tier     Tier
}

func newMemory() *memory { return &memory{objects: map[string]stored{}, changes: -1} }

func (m *memory) change(fn func()) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.changes == 0 {
		return errGone
	}
	m.changes--
	fn()
	return nil
}

func (m *memory) failAfter(changes int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.changes = changes
}

func (m *memory) Put(_ context.Context, name string, content io.Reader, size int64) error {
	b := make([]byte, size)
	if _, err := io.ReadFull(content, b); err != nil {
		return err
	}
	return m.change(func() { m.objects[name] = stored{content: b, modified: time.Now().Add(-m.behind)} })
}

func (m *memory) Get(_ context.Context, name string) (io.ReadCloser, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if o, found := m.objects[name]; found {
		return io.NopCloser(bytes.NewReader(o.content)), nil
	}
	return nil, fs.ErrNotExist
}

func (m *memory) List(_ context.Context, folder string, each func(Object)) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(m.objects)) {
		if o := m.objects[name]; strings.HasPrefix(name, folder) {
			each(Object{name, int64(len(o.content)), o.modified, o.tier})
		}
	}
	return nil
}

func (m *memory) Delete(_ context.Context, name string) error {
	return m.change(func() { delete(m.objects, name) })
}

func (m *memory) Sweep(context.Context, string) error { return nil }

func (m *memory) names(folder string) (names []string) {
	_ = m.List(context.Background(), folder, func(o Object) { names = append(names, o.Name) })
	return names
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// passes is the check of files that are no real tables.
func passes(backup.File) error { return nil }

// uploadOf returns the backup of a node with a table of 100 bytes for each letter.
func uploadOf(t *testing.T, tables string) Upload {
	u := Upload{FS: vfs.NewMem(), Dir: "/", Workers: 1, Lower: func() {}, Planned: func(int64) {}, Damaged: func(backup.File) {},
		Read: func(context.Context, int) error { return nil }}
	for _, c := range tables {
		must(t, vfs.WriteFile(u.FS, fmt.Sprintf("/%c.sst", c), bytes.Repeat([]byte{byte(c)}, 100)))
	}
	files, err := backup.Sum(t.Context(), u.FS, "/", nil, passes)
	must(t, err)
	u.Manifest = &backup.Manifest{Format: 1, Cluster: "c", ClusterID: "A", Node: "n1", NodeID: "0a", Ended: time.Now(), Files: files}
	return u
}

// backUp makes a backup, and returns how many tables were to be sent.
func backUp(t *testing.T, r *Repository, dc, tables string) (sent int, err error) {
	l, err := r.Lock(t.Context(), "n1", "a backup")
	if err != nil {
		return 0, err
	}
	defer l.Release()
	u := uploadOf(t, tables)
	u.Planned = func(bytes int64) { sent = int(bytes / 100) }
	if err := r.Upload(l.Context(), u); err != nil {
		return sent, err
	}
	return sent, l.Commit(&Backup{DC: dc, Parts: []*backup.Manifest{u.Manifest}})
}

func backUpHourly(t *testing.T, r *Repository, backups ...string) {
	for _, tables := range backups {
		dc, _, _ := strings.Cut(tables, ":")
		if dc == tables {
			dc = ""
		}
		_, err := backUp(t, r, dc, strings.TrimPrefix(tables, dc+":"))
		must(t, err)
		time.Sleep(time.Hour)
	}
}

func prune(t *testing.T, r *Repository, keep time.Duration, forget ...string) error {
	l, err := r.Lock(t.Context(), "pruner", "a prune")
	if err != nil {
		return err
	}
	defer l.Release()
	_, err = l.Prune(Retention{keep, forget}, func(string, int, int) {})
	return err
}

func restore(t *testing.T, r *Repository, b *Backup) (tables string, err error) {
	to := vfs.NewMem()
	err = r.Source(b).Extract(t.Context(), to, b.Parts[0], "/", passes)
	names, _ := to.List("/")
	return strings.ReplaceAll(strings.Join(names, ""), ".sst", ""), err
}

// contents restores all backups.
func contents(t *testing.T, r *Repository) string {
	t.Helper()
	list, err := r.Entries(t.Context())
	must(t, err)
	var all []string
	for _, e := range list {
		b, err := r.Load(t.Context(), e)
		must(t, err)
		tables, err := restore(t, r, b)
		must(t, err)
		all = append(all, tables)
	}
	return strings.Join(all, " ")
}

func TestBackupThatIsKilledAtAnyStepIsContinued(t *testing.T) {
	for steps, ended := 0, false; !ended; steps++ {
		synctest.Test(t, func(t *testing.T) {
			store := newMemory()
			r := New(store)
			backUpHourly(t, r, "ab")
			store.failAfter(steps)
			_, err := backUp(t, r, "", "bcde")
			store.failAfter(-1)
			want := "ab"
			if ended = err == nil; ended {
				want = "ab bcde"
			}
			if got := contents(t, r); got != want {
				t.Fatalf("after %d steps and %v: %q", steps, err, got)
			}
			lacking := 5 - len(store.names(filesFolder))
			time.Sleep(staleAfter)
			must(t, prune(t, r, 24*time.Hour))
			if sent, err := backUp(t, r, "", "bcde"); err != nil || sent != lacking || contents(t, r) != want+" bcde" {
				t.Fatalf("after %d steps the next backup sends %d of %d: %v", steps, sent, lacking, err)
			}
		})
	}
}

func TestPruneThatIsKilledAtAnyStepHarmsNoBackup(t *testing.T) {
	for steps, ended := 0, false; !ended; steps++ {
		synctest.Test(t, func(t *testing.T) {
			store := newMemory()
			r := New(store)
			backUpHourly(t, r, "east:x", "east:y", "ab", "bc", "cd", "de")
			store.objects["files/notes.txt"], store.objects["locks/door"] = stored{}, stored{}
			store.failAfter(steps)
			ended = prune(t, r, 150*time.Minute) == nil
			store.failAfter(-1)
			contents(t, r)
			must(t, prune(t, r, 150*time.Minute))
			if got, left := contents(t, r), store.names(""); got != "y cd de" || len(left) != 3+4+2+1 {
				t.Fatalf("after %d steps: %q in %q", steps, got, left)
			}
			if must(t, prune(t, r, 0)); contents(t, r) != "y de" {
				t.Errorf("the newest are %q", contents(t, r))
			}
		})
	}
}

func TestLastBackupBeforeATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, start := New(newMemory()), time.Now()
		backUpHourly(t, r, "a", "east:b", "c")
		for _, c := range []struct {
			before   time.Time
			dc, want string
		}{{time.Time{}, "", "c"}, {start.Add(119 * time.Minute), "", "b"}, {start.Add(119 * time.Minute), AllDCs, "a"}, {start, "", "a"}, {start.Add(-1), "", ""},
			{time.Time{}, "east", "b"}, {time.Time{}, "west", ""}} {
			got := ""
			if _, b, err := r.Choose(t.Context(), Choice{Before: c.before, DC: c.dc}); !errors.Is(err, ErrNoBackup) {
				must(t, err)
				got, _ = restore(t, r, b)
			}
			if got != c.want {
				t.Errorf("%+v: %q", c, got)
			}
		}
	})
}

func TestDamageIsFound(t *testing.T) {
	for name, c := range map[string]struct {
		harm     func(content []byte) []byte
		want     string
		isListed bool
	}{
		"flipped": {func(b []byte) []byte { b[99]++; return b }, "is damaged", true},
		"short":   {func(b []byte) []byte { return b[:99] }, "is damaged", false},
		"long":    {func(b []byte) []byte { return append(b, 0) }, "is damaged", false},
		"missing": {func([]byte) []byte { return nil }, "lacks files/0a/a.sst", false},
	} {
		store := newMemory()
		r := New(store)
		_, err := backUp(t, r, "", "ab")
		must(t, err)
		file := store.names(filesFolder)[0]
		if store.objects[file] = (stored{content: c.harm(store.objects[file].content)}); name == "missing" {
			delete(store.objects, file)
		}
		_, b, err := r.Choose(t.Context(), Choice{})
		must(t, err)
		if _, err := restore(t, r, b); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: the restore says %v", name, err)
		}
		if err := r.Check(t.Context(), b); (err == nil) != c.isListed {
			t.Errorf("%s: the check says %v", name, err)
		}
		if _, err := backUp(t, r, "", "ab"); err != nil || !c.isListed && !strings.HasPrefix(contents(t, r), "ab") {
			t.Errorf("%s: the next backup does not repair it: %v", name, err)
		}
	}
}

func TestDamagedBackupStopsPruneAndIsNotPassedOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newMemory()
		r := New(store)
		backUpHourly(t, r, "a", "b")
		content := store.objects[store.names(backupsFolder)[1]].content
		content[bytes.Index(content, []byte("b.sst"))]++
		if err := prune(t, r, 0); !errors.Is(err, backup.ErrDamaged) || len(store.names("")) != 5 {
			t.Errorf("prune says %v, and leaves %q", err, store.names(""))
		}
		if _, _, err := r.Choose(t.Context(), Choice{}); !errors.Is(err, backup.ErrDamaged) {
			t.Errorf("the last backup: %v", err)
		}
	})
}

func TestTableThatHasChangedIsNotStored(t *testing.T) {
	for _, store := range []Store{newMemory(), Dir(t.TempDir())} {
		u, damaged := uploadOf(t, "a"), ""
		u.Damaged = func(f backup.File) { damaged = f.Name }
		must(t, vfs.WriteFile(u.FS, "/a.sst", make([]byte, 100)))
		if err := New(store).Upload(t.Context(), u); !errors.Is(err, backup.ErrDamaged) || damaged != "a.sst" {
			t.Errorf("%T: %v, %q", store, err, damaged)
		}
		must(t, store.List(t.Context(), filesFolder, func(o Object) { t.Errorf("%T has %s", store, o.Name) }))
		l, err := New(store).Lock(t.Context(), "n1", "")
		must(t, err)
		if err := l.Commit(&Backup{Parts: []*backup.Manifest{u.Manifest}}); err == nil {
			t.Errorf("%T takes a backup without its file", store)
		}
		l.Release()
	}
}

func TestLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newMemory()
		r := New(store)
		backUpHourly(t, r, "a")
		l, err := r.Lock(t.Context(), "n2", "a long backup")
		must(t, err)
		time.Sleep(time.Hour)
		if _, err := backUp(t, r, "", "b"); !errors.Is(err, ErrLocked) || !strings.Contains(err.Error(), "by a long backup") {
			t.Errorf("a second backup: %v", err)
		}
		if err := prune(t, r, 0); !errors.Is(err, ErrLocked) || len(store.names(locksFolder)) != 1 {
			t.Errorf("a prune beside it: %v, %q", err, store.names(locksFolder))
		}

		store.failAfter(0) // the holder is cut off, and gives up before others take over
		time.Sleep(holdFor + renewEvery + time.Second)
		store.failAfter(-1)
		if err := l.Commit(&Backup{Parts: []*backup.Manifest{uploadOf(t, "a").Manifest}}); !errors.Is(err, ErrLockLost) {
			t.Errorf("a backup with a lost lock: %v", err)
		}
		if err := prune(t, r, 0); !errors.Is(err, ErrLocked) {
			t.Errorf("a prune before the lock is stale: %v", err)
		}
		time.Sleep(staleAfter - holdFor - renewEvery)
		must(t, prune(t, r, 0))
		if left := store.names(locksFolder); left != nil || contents(t, r) != "a" {
			t.Errorf("at the end: %q, %q", left, contents(t, r))
		}
		l.Release()
	})
}

func TestOfManyAtOnceAtMostOneLocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, held := New(newMemory()), make(chan *Lock, 8)
		for i := range cap(held) {
			go func() { l, _ := r.Lock(t.Context(), fmt.Sprint(i), ""); held <- l }()
		}
		holders := 0
		for range cap(held) {
			if l := <-held; l != nil {
				holders++
				defer l.Release()
			}
		}
		if holders != 1 {
			t.Errorf("%d hold the lock", holders)
		}
	})
}

func TestDirectory(t *testing.T) {
	dir := t.TempDir()
	r := New(Dir(dir))
	_, err := backUp(t, r, "", "ab")
	must(t, err)
	left := dir + "/files/0a/c.sst.1f" + unfinished
	must(t, os.WriteFile(left, nil, 0o600))
	must(t, prune(t, r, 0))
	if _, err := os.Stat(left); err == nil || contents(t, r) != "ab" {
		t.Errorf("after a prune: %v, %q", err, contents(t, r))
	}
	must(t, os.RemoveAll(dir))
	if _, err := backUp(t, r, "", "ab"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a directory that has vanished: %v", err)
	}
	if _, err := r.Entries(t.Context()); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("its list: %v", err)
	}
}
