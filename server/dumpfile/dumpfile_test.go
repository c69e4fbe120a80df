package dumpfile

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rs/zerolog"

	"kvstore/server/rdb"
)

type fixture struct {
	*File
	t       *testing.T
	free    int64
	changes uint64
}

func newFixture(t *testing.T, dir string) *fixture {
	f := &fixture{t: t, free: 1 << 30}
	f.File = New(Options{
		Path: filepath.Join(dir, "dump.rdb"), Logger: zerolog.Nop(),
		Free: func(string) (int64, error) { return f.free, nil }, Changes: func() uint64 { return f.changes },
	})
	t.Cleanup(f.Close)
	return f
}

func (f *fixture) save(text string) error {
	outcome, err := f.Save(func() (Content, error) {
		return func(_ context.Context, w io.Writer) error {
			_, err := w.Write(slices.Concat(rdb.Redis.BeginFile(), Mark, []byte(text)))
			return err
		}, nil
	})
	if err != nil {
		return err
	}
	return <-outcome
}

// expect checks the ends of all files in the directory, in the order of their names.
func (f *fixture) expect(texts ...string) {
	f.t.Helper()
	paths, _ := filepath.Glob(f.Path() + "*")
	if len(paths) != len(texts) {
		f.t.Fatalf("the directory has %v, want %d files", paths, len(texts))
	}
	for i, path := range paths {
		if got, _ := os.ReadFile(path); !bytes.HasSuffix(got, []byte(texts[i])) {
			f.t.Errorf("%s has %q, want %q at its end", path, got, texts[i])
		}
	}
}

func TestSaveReplacesOnlyItsOwnFile(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "dump.rdb"), []byte("REDIS0011 of a Redis with enough bytes"), 0o600); err != nil {
		t.Fatal(err)
	}
	f := newFixture(t, dir)
	if s := f.Status(); !s.Saved.IsZero() || s.Changes == 0 {
		t.Errorf("the file of a Redis counts as a save: %+v", s)
	}
	if err := errors.Join(f.save("first"), f.save("second")); err != nil {
		t.Fatal(err)
	}
	f.expect("second", "enough bytes")
	if info, _ := os.Stat(f.Path()); info.Mode().Perm() != 0o600 {
		t.Errorf("the file has the mode %v", info.Mode())
	}
	f.changes += 3
	if s := f.Status(); s.Saves != 2 || s.Changes != 3 {
		t.Errorf("after two saves and three changes: %+v", s)
	}
	if newFixture(t, dir).Status().Saved.IsZero() {
		t.Error("the next process does not know when the file was saved")
	}
}

func TestFailedSaveLeavesTheLastFile(t *testing.T) {
	f := newFixture(t, t.TempDir())
	if err := f.save("first"); err != nil {
		t.Fatal(err)
	}
	saved := f.Status().Saved
	for _, f.free = range []int64{10, 1000} { // before it begins, and while it writes
		if err := f.save(strings.Repeat("x", 600)); !errors.Is(err, ErrNoRoom) {
			t.Errorf("with %d free bytes: %v", f.free, err)
		}
		if s := f.Status(); s.Failure == nil || !s.Saved.Equal(saved) {
			t.Errorf("with %d free bytes: %+v", f.free, s)
		}
		f.expect("first")
	}
}

func TestOneSaveRunsAtATime(t *testing.T) {
	f := newFixture(t, t.TempDir())
	outcome, err := f.Save(func() (Content, error) {
		return func(ctx context.Context, _ io.Writer) error { <-ctx.Done(); return ctx.Err() }, nil
	})
	if second := f.save("second"); err != nil || second != ErrBusy || f.Status().Began.IsZero() {
		t.Fatalf("the first save: %v; the second one: %v", err, second)
	}
	if f.Close(); <-outcome == nil {
		t.Error("a save that was stopped has succeeded")
	}
	f.expect()
}
