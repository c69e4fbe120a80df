package operating

import (
	"fmt"
	"strings"
	"testing"

	"kvstore/tests/lab"
	"kvstore/tests/need"
)

// The released commits. Every later release opens their directories and backups.
const (
	first    = "15aa04e"       // protocol 7: its clusters are stopped for an upgrade
	second   = "6e3680c"       // protocol 8: likewise
	third    = "6c09e41"       // protocol 9: likewise
	fourth   = "a61589b"       // protocol 10: likewise
	fifth    = "21e5ae42"      // protocol 11: likewise
	sixth    = "09455b97"      // protocol 12: likewise
	seventh  = "1f713710"      // protocol 13: likewise
	eighth   = "ba256e8e"      // protocol 14: likewise
	ninth    = "51090136"      // protocol 15: likewise
	tenth    = "bee3f599"      // protocol 16: likewise
	previous = lab.LastRelease // protocol 17: its clusters are upgraded node by node
)

// buildReleased returns the program of a commit.
func buildReleased(t *testing.T, released string) string {
	t.Helper()
	program, err := lab.ReleasedProgram(released)
	if err != nil {
		t.Fatal(err)
	}
	return program
}

func TestAMissingReleaseIsAnError(t *testing.T) {
	need.Machine(t, "the git history")
	if program, err := lab.ReleasedProgram("0000000"); !strings.Contains(fmt.Sprint(err), "the git history lacks the release 0000000") {
		t.Errorf("program %q, %v", program, err)
	}
}
