package flushed

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kvstore/cluster/replica/datadir"
	"kvstore/storage"
	"kvstore/storage/vfs"
)

// tiring is a file system whose renames fail after some.
type tiring struct {
	vfs.OS
	left *int
}

func (f tiring) Rename(from, to string) error {
	if *f.left--; *f.left < 0 {
		return errors.New("interrupted")
	}
	return f.OS.Rename(from, to)
}

func writeFiles(dir, text string, names ...string) (err error) {
	for _, name := range names {
		name = filepath.Join(dir, name)
		err = errors.Join(err, os.MkdirAll(filepath.Dir(name), 0o700), os.WriteFile(name, []byte(text), 0o600))
	}
	return err
}

// contents returns the texts of the files that match a pattern.
func contents(dir, pattern string) (all string) {
	names, _ := filepath.Glob(filepath.Join(dir, pattern))
	for _, name := range names {
		b, _ := os.ReadFile(name)
		all += string(b)
	}
	return all
}

func TestAnInterruptedUndoCanBeRepeated(t *testing.T) {
	restore := func(to string) error { return writeFiles(to, "new ", "a.data", "c.data") }
	for renames, isDone := 0, false; !isDone; renames++ {
		dir, now := t.TempDir(), time.Now()
		if err := errors.Join(writeFiles(dir, "old ", "a.data", "b.data", "quarantine/file"), writeFiles(dir, "kept", "flushed-1/a.data")); err != nil {
			t.Fatal(err)
		}
		_, err := Undo(tiring{left: new(renames)}, dir, now, restore)
		if isDone = err == nil; !isDone {
			if got := contents(dir, "*.data"); got != "old old " && (datadir.Dir{FS: vfs.OS{}, Path: dir}).CheckRestored() == nil {
				t.Errorf("after %d renames, a node starts with %q", renames, got)
			}
			_, err = Undo(vfs.OS{}, dir, now.Add(time.Second), restore)
		}
		err = errors.Join(err, datadir.Dir{FS: vfs.OS{}, Path: dir}.CheckRestored())
		present, former := contents(dir, "*.data"), contents(dir, "replaced-*/*.data")
		if err != nil || present != "new new " || strings.Count(former, "old") != 2 {
			t.Errorf("after %d renames: %v, with %q in place of %q", renames, err, present, former)
		}
		if err := dropReplaced(vfs.OS{}, dir); err != nil || contents(dir, "*/*") != "kept" {
			t.Errorf("the drop leaves %q: %v", contents(dir, "*/*"), err)
		}
	}
}

func TestUndoLeavesARunningNodeAlone(t *testing.T) {
	dir := t.TempDir()
	lock, err := vfs.OS{}.Lock(filepath.Join(dir, storage.LockName))
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Close()
	if _, err := Undo(vfs.OS{}, dir, time.Now(), func(string) error { return nil }); err == nil || !strings.Contains(err.Error(), "stop the node") {
		t.Errorf("got %v", err)
	}
}
