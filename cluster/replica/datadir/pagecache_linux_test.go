package datadir

import (
	"os"
	"path/filepath"
	"testing"
)

func TestTheMarkTellsOnePageCacheFromAnother(t *testing.T) {
	// forget leaves the file as a new mount has it.
	forget := func(t *testing.T, path string) {
		for _, size := range []int{0, 2 * os.Getpagesize()} {
			if err := os.Truncate(path, int64(size)); err != nil {
				t.Fatal(err)
			}
		}
	}
	for name, c := range map[string]struct {
		event func(t *testing.T, path string)
		lost  bool
	}{
		"nothing":     {func(*testing.T, string) {}, false},
		"a new mount": {forget, true},
		"a new mount, and a program reads the file": {func(t *testing.T, path string) {
			forget(t, path)
			if _, err := os.ReadFile(path); err != nil {
				t.Fatal(err)
			}
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			cache := CacheOf(dir)
			if cache.Lost() {
				t.Fatal("lost before the first mark")
			}
			for range 2 {
				if err := cache.Mark(); err != nil {
					t.Fatal(err)
				}
				if cache.Lost() {
					t.Error("lost right after the mark")
				}
				c.event(t, filepath.Join(dir, cachedName))
				if lost := CacheOf(dir).Lost(); lost != c.lost {
					t.Errorf("lost: %v, want %v", lost, c.lost)
				}
				if err := cache.Close(); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}
