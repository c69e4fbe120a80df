package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestReleaseThatDoesNotFitIsNamed(t *testing.T) {
	tc := toolchain{GOROOT: t.TempDir(), GOVERSION: "go1.99"}
	changed := filepath.Join(tc.GOROOT, "src", "runtime", "rand.go")
	if err := os.MkdirAll(filepath.Dir(changed), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(changed, []byte("package runtime\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	_, err := writeOverlay(tc, t.TempDir())
	if err == nil || !strings.Contains(err.Error(), "go1.99 does not fit the overlay: runtime/rand.go has 0 matches") {
		t.Errorf("got %v", err)
	}
}

func TestDownloadedToolchainGetsAnotherName(t *testing.T) {
	t.Setenv("HOME", t.TempDir())
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	modules := t.TempDir()
	downloaded := filepath.Join(modules, "golang.org", "toolchain")
	for range 2 { // the second time the link exists
		tc := toolchain{GOROOT: downloaded, GOMODCACHE: modules}
		if err := tc.leaveModuleCache(); err != nil {
			t.Fatal(err)
		}
		if target, err := os.Readlink(tc.GOROOT); target != downloaded || strings.HasPrefix(tc.GOROOT, modules) {
			t.Errorf("GOROOT is %s, a link to %q: %v", tc.GOROOT, target, err)
		}
	}
}
