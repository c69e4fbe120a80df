package operating

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"

	"kvstore/tests/lab"
)

// The released commits. Every later release opens their directories and backups.
const (
	first    = "15aa04e"       // protocol 7: its clusters are stopped for an upgrade
	second   = "6e3680c"       // protocol 8: likewise
	third    = "6c09e41"       // protocol 9: likewise
	fourth   = "a61589b"       // protocol 10: likewise
	fifth    = "21e5ae42"      // protocol 11: likewise
	previous = lab.LastRelease // protocol 12: its clusters are upgraded node by node
)

// building keeps parallel tests from building one release at the same time.
var building sync.Mutex

// buildReleased returns the program of a commit.
func buildReleased(t *testing.T, released string) string {
	t.Helper()
	program, err := releasedProgram(released)
	if err != nil {
		t.Fatal(err)
	}
	return program
}

// releasedProgram builds a commit. A commit never changes, so the program stays in the user's cache directory.
func releasedProgram(released string) (program string, err error) {
	building.Lock()
	defer building.Unlock()
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	cache = filepath.Join(cache, "kvstore-releases", runtime.Version()+"-"+runtime.GOARCH)
	program = filepath.Join(cache, released)
	if _, err := os.Stat(program); err == nil {
		return program, nil
	}
	if err := os.MkdirAll(cache, 0o755); err != nil {
		return "", err
	}
	source, err := os.MkdirTemp(cache, "source-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(source)
	if err := lab.CheckOut(released, source); err != nil {
		return "", err
	}
	// Without paths, the packages that have not changed since a release come from the build cache.
	flags := []string{"build", "-trimpath", "-buildvcs=false", "-pgo=off", "-ldflags=-w", "-o", "released"}
	if released != previous { // the others run only briefly, so optimizing costs more than it saves
		flags = append(flags, "-gcflags=kvstore/...=-N -l -dwarf=false")
	}
	build := exec.Command("go", flags...)
	build.Dir = source
	if out, err := build.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build %s: %w\n%s", released, err, out)
	}
	return program, os.Rename(filepath.Join(source, "released"), program) // other processes see it whole or not at all
}

func TestAMissingReleaseIsAnError(t *testing.T) {
	if program, err := releasedProgram("0000000"); !strings.Contains(fmt.Sprint(err), "the git history lacks the release 0000000") {
		t.Errorf("program %q, %v", program, err)
	}
}
