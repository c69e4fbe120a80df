package writes

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// The table of states in the package comment lists the transitions that the code allows.
func TestPackageCommentListsTheTransitions(t *testing.T) {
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

// Most forwarded writes end without a message, because their origin has answered its client.
func TestEndOfForwardedWriteAllocatesNothing(t *testing.T) {
	j := new(Job)
	j.To.OriginPos, j.replySent = 1, true
	if n := testing.AllocsPerRun(1000, func() { j.answerOrigin(nil) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}
