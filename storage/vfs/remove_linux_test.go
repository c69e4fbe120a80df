package vfs

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestRemoveInSteps(t *testing.T) {
	const size = 3*removeStep + 1
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	name := filepath.Join(t.TempDir(), "table")
	create := func() *os.File {
		f, err := os.Create(name)
		must(err)
		must(f.Truncate(size))
		return f
	}
	remove := func(goesOn bool, want int) {
		t.Helper()
		pauses := 0
		must(RemoveInSteps(OS{}, name, func(time.Duration) bool { pauses++; return goesOn }))
		if _, err := os.Stat(name); !errors.Is(err, fs.ErrNotExist) || pauses != want {
			t.Errorf("%d pauses, want %d: %v", pauses, want, err)
		}
	}
	isWhole := func(info fs.FileInfo, err error) bool { return err == nil && info.Size() == size }

	must(create().Close())
	remove(true, 3)
	must(create().Close())
	remove(false, 1)

	open := create()
	defer open.Close()
	if remove(true, 0); !isWhole(open.Stat()) {
		t.Error("a file was cut under its reader")
	}
	must(errors.Join(create().Close(), os.Link(name, name+"-backup")))
	if remove(true, 0); !isWhole(os.Stat(name + "-backup")) {
		t.Error("a backup was cut")
	}
	if err := RemoveInSteps(OS{}, name, nil); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a missing file: %v", err)
	}
}
