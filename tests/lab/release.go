package lab

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
)

// LastRelease is the commit of the latest release.
const LastRelease = "7dc928a9"

// CheckOut writes the files of a released commit into dir. The working directory must be in the repository.
func CheckOut(commit, dir string) error {
	root, err := exec.Command("git", "rev-parse", "--show-toplevel").Output()
	var archive []byte
	if err == nil { // below the root, the archive would contain only that directory
		archive, err = exec.Command("git", "-C", strings.TrimSpace(string(root)), "archive", commit).Output()
	}
	if err != nil {
		return fmt.Errorf("the git history lacks the release %s (%w); use a clone, and in a shallow one run git fetch --unshallow", commit, err)
	}
	tar := exec.Command("tar", "-x", "-C", dir)
	tar.Stdin = bytes.NewReader(archive)
	if out, err := tar.CombinedOutput(); err != nil {
		return fmt.Errorf("unpack %s: %w\n%s", commit, err, out)
	}
	return nil
}

// building keeps parallel tests from building one release at the same time.
var building sync.Mutex

// ReleasedProgram builds a commit. A commit never changes, so the program stays in the user's cache directory.
func ReleasedProgram(released string) (program string, err error) {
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
	if err := CheckOut(released, source); err != nil {
		return "", err
	}
	// Without paths, the packages that have not changed since a release come from the build cache.
	flags := []string{"build", "-trimpath", "-buildvcs=false", "-pgo=off", "-ldflags=-w", "-o", "released"}
	if released != LastRelease { // the others run only briefly, so optimizing costs more than it saves
		flags = append(flags, "-gcflags=kvstore/...=-N -l -dwarf=false")
	}
	build := exec.Command("go", flags...)
	build.Dir = source
	if out, err := build.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build %s: %w\n%s", released, err, out)
	}
	return program, os.Rename(filepath.Join(source, "released"), program) // other processes see it whole or not at all
}
