package node

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kvstore/cluster/backup"
	"kvstore/cluster/backup/job"
	"kvstore/cluster/backup/restore"
	"kvstore/cluster/replica/datadir"
	"kvstore/storage/key"
	"kvstore/storage/vfs"
)

// withTables returns a node with two tables.
func withTables(t *testing.T) *Node {
	n := openAlone(t)
	for i := range 300 {
		_, err := n.Storage.Set(key.AppendUser(nil, uint64(i), 0, []byte("k")), make([]byte, 1000))
		if i%150 == 149 {
			err = errors.Join(err, n.Storage.Flush())
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return n
}

func (n *Node) backUp(t *testing.T, dir string) (*backup.Manifest, error) {
	if err := n.Backups.Start(dir); err != nil {
		return nil, err
	}
	soon(t, "the backup to end", func() bool { return !n.Backups.Last().Ended.IsZero() })
	return n.Backups.Last().Manifest, n.Backups.Last().Err
}

// hasText reports whether the error of a call, which travels as text, has a reason.
func hasText(err error, reason string) bool {
	return err != nil && strings.Contains(err.Error(), reason)
}

// damageTable changes some bytes of the largest table in a directory, and returns it.
func damageTable(t *testing.T, disk vfs.FS, dir string) backup.File {
	names, err := disk.List(dir)
	if err != nil {
		t.Fatal(err)
	}
	var table backup.File
	for _, name := range names {
		info, _ := disk.Stat(filepath.Join(dir, name)) // a log may just be removed
		if f := (backup.File{Name: name, Size: info.Size}); f.IsTable() && f.Size > table.Size {
			table = f
		}
	}
	f, err := disk.OpenAppend(filepath.Join(dir, table.Name))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteAt([]byte("damage"), table.Size/2); errors.Join(err, f.Close()) != nil {
		t.Fatal(err)
	}
	return table
}

func TestDamagedTableIsNotBackedUp(t *testing.T) {
	t.Parallel()
	for name, backUp := range map[string]func(*Node) error{
		"directory": func(n *Node) error { _, err := n.backUp(t, "/backup"); return err },
		"repository": func(n *Node) error {
			_, _, err := n.Backups.BackUpTo(t.Context(), job.RepositoryBackup{Location: t.TempDir(), Progress: func(string, int64, int64) {}})
			return err
		},
	} {
		n := withTables(t)
		table := damageTable(t, n.dir.FS, n.dir.Path)
		table.Sum = "0123456789abcdef"
		sumOf040, _ := json.Marshal([]backup.File{table})
		if err := n.dir.SaveSums(n.id.Incarnation, sumOf040); err != nil {
			t.Fatal(err)
		}
		isLacking := func(err error) bool {
			return hasText(err, "the node has lost records to damage") || hasText(err, "the node is being filled by the others")
		}
		if err := backUp(n); !hasText(err, backup.ErrCorrupt.Error()) && !isLacking(err) { // the engine may have found it first
			t.Errorf("%s: %v", name, err)
		}
		soon(t, "the salvage", func() bool { return len(n.Storage.Lost()) > 0 })
		if err := backUp(n); !isLacking(err) {
			t.Errorf("%s, after the salvage: %v", name, err)
		}
		if !n.Backups.BackedUp().IsZero() || n.Backups.AwaitedSince().IsZero() {
			t.Errorf("%s: backed up at %v, awaited since %v", name, n.Backups.BackedUp(), n.Backups.AwaitedSince())
		}
	}
}

// Release 0.4.0 has written such backups: all their sums are right.
func TestDamageFromBeforeABackupIsFound(t *testing.T) {
	t.Parallel()
	const dir = "/backup"
	for name, harm := range map[string]func(*Node) error{
		"a damaged block": func(n *Node) error { damageTable(t, n.dir.FS, dir); return nil },
		"a missing table": func(n *Node) error {
			return n.dir.FS.Remove(filepath.Join(dir, damageTable(t, n.dir.FS, dir).Name))
		},
		"lost records": func(n *Node) error {
			to := datadir.Dir{FS: n.dir.FS, Path: dir}
			damageTable(t, n.dir.FS, n.dir.Path)
			return errors.Join(n.Storage.Scrub(t.Context()), backup.Discard(n.dir.FS, dir, true), n.Storage.CheckpointThen(t.Context(), dir, func() {}),
				n.dir.CopyClock(to), to.SaveRing(n.Ring()), to.SaveIdentity(n.dir.WithFormat(n.id)))
		},
	} {
		n := withTables(t)
		disk := n.dir.FS
		m, err := n.backUp(t, dir)
		if err := errors.Join(err, restore.Verify(t.Context(), backup.Directory(disk, m, dir)), disk.Remove(filepath.Join(dir, backup.Name)), harm(n)); err != nil {
			t.Fatal(name, err)
		}
		m.Files, err = backup.Sum(t.Context(), disk, dir, nil, func(backup.File) error { return nil })
		if err := errors.Join(err, m.Save(disk, dir)); err != nil {
			t.Fatal(name, err)
		}
		if err := restore.Verify(t.Context(), backup.Directory(disk, m, dir)); !errors.Is(err, backup.ErrCorrupt) {
			t.Errorf("%s: verify says %v", name, err)
		}
		o := restore.Options{FS: disk, Backup: dir, Dir: "/restored", Now: time.Now}
		if _, err := restore.FromDirectory(t.Context(), o); !errors.Is(err, backup.ErrCorrupt) {
			t.Errorf("%s: restore says %v", name, err)
		}
		o.AcceptDamage = true
		if _, err := restore.FromDirectory(t.Context(), o); err != nil {
			t.Errorf("%s: a restore that accepts it says %v", name, err)
		}
	}
}

func TestInterruptedRestoreContinues(t *testing.T) {
	t.Parallel()
	n := withTables(t)
	m, err := n.backUp(t, "/backup")
	if err != nil {
		t.Fatal(err)
	}
	o, errAway := restore.Options{FS: n.dir.FS, Dir: "/restored", Now: time.Now}, errors.New("the store is away")
	whole, fetched := backup.Directory(o.FS, m, "/backup"), map[string]int{}
	source := backup.Source{Parts: whole.Parts, IsRemote: true, Read: func(ctx context.Context, wanted backup.Filter, sink backup.Sink) error {
		return whole.Read(ctx, wanted, func(m *backup.Manifest, f backup.File, content io.Reader) error {
			if fetched[f.Name]++; fetched[f.Name] > 1 {
				return sink(m, f, content)
			}
			if _, err := restore.FromSource(ctx, o, whole, m.Node); err == nil || !strings.Contains(err.Error(), "is restoring") {
				t.Errorf("a second restore beside it: %v", err)
			}
			return errors.Join(f.Save(o.FS, o.Dir, io.LimitReader(content, f.Size/2)), vfs.WriteFile(o.FS, o.Dir+"/other.sst", nil), errAway)
		})
	}}
	for range m.Files { // each is interrupted once
		if _, err := restore.FromSource(t.Context(), o, source, m.Node); !errors.Is(err, errAway) {
			t.Fatal(err)
		}
	}
	checkpoint := o.Dir + "/flushed-20300131T140300.000Z"
	if err := o.FS.MkdirAll(checkpoint); err != nil {
		t.Fatal(err)
	}
	if _, err := restore.FromSource(t.Context(), o, source, m.Node); err == nil || o.FS.Remove(checkpoint) != nil {
		t.Fatalf("a restore over an interrupted undo of a flush: %v", err)
	}
	if _, err := restore.FromSource(t.Context(), o, source, m.Node); err != nil {
		t.Fatal(err)
	}
	for name, times := range fetched {
		if times != 2 {
			t.Errorf("%s is fetched %d times", name, times)
		}
	}
	if isLeft, _ := vfs.Exists(o.FS, o.Dir+"/other.sst"); isLeft {
		t.Error("a file of another backup is left")
	}
	if _, err := restore.FromSource(t.Context(), o, source, m.Node); err == nil || !strings.Contains(err.Error(), "is not empty") {
		t.Errorf("a restore over a complete one: %v", err)
	}
	restored := openAloneOn(t, o.FS, func(to *Options) { to.Dir = o.Dir })
	if _, found, err := restored.Storage.Get(nil, key.AppendUser(nil, 299, 0, []byte("k"))); !found || err != nil {
		t.Errorf("the last key: %v, %v", found, err)
	}
}
