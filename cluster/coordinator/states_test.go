package coordinator

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// The table of states in the package comment lists the transitions that the code allows.
func TestPackageCommentListsTheTransitionsOfReads(t *testing.T) {
	doc, err := os.ReadFile("doc.go")
	if err != nil {
		t.Fatal(err)
	}
	for s := readIdle + 1; s < readDone; s++ {
		var next []string
		for n := range readStates {
			if readNext[s]>>n&1 != 0 {
				next = append(next, n.String())
			}
		}
		if row := `(?m)^//\t` + s.String() + ` .*  ` + strings.Join(next, " ") + `$`; !regexp.MustCompile(row).Match(doc) {
			t.Errorf("no row says that %v is followed by %v", s, next)
		}
	}
}

// The table of states in the package comment lists the transitions that the code allows.
func TestPackageCommentListsTheTransitionsOfWrites(t *testing.T) {
	doc, err := os.ReadFile("doc.go")
	if err != nil {
		t.Fatal(err)
	}
	for s := writeIdle + 1; s < writeDone; s++ {
		var next []string
		for n := range writeStates {
			if writeNext[s]>>n&1 != 0 {
				next = append(next, n.String())
			}
		}
		if row := `(?m)^//\t` + s.String() + ` .*  ` + strings.Join(next, " ") + `$`; !regexp.MustCompile(row).Match(doc) {
			t.Errorf("no row says that %v is followed by %v", s, next)
		}
	}
}
