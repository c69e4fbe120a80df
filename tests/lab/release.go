package lab

import (
	"bytes"
	"fmt"
	"os/exec"
	"strings"
)

// LastRelease is the commit of the latest release.
const LastRelease = "09455b97"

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
