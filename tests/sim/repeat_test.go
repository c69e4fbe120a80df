package sim

import (
	"flag"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
)

// selections has, for each test that has begun a run, the flags that select its run.
var selections sync.Map

// explainFailure makes a test that fails end with the command that repeats it.
func explainFailure(t *testing.T) {
	if _, begun := selections.LoadOrStore(t, ""); begun {
		return
	}
	t.Cleanup(func() {
		selection, _ := selections.LoadAndDelete(t)
		switch {
		case t.Failed() && exact:
			t.Logf("this command fails in the same way:\n\t%s", commandFor(t.Name(), selection.(string)))
		case t.Failed():
			t.Logf("this command repeats the schedule; if it passes, add -interleaving=1, 2 and so on:\n\t%s", commandFor(t.Name(), selection.(string)))
		}
	})
}

// repeatWith names flags that select the run of a test, in place of those that the process has got.
func repeatWith(t *testing.T, selection string) {
	explainFailure(t)
	selections.Store(t, selection)
}

// commandFor returns the command that runs one test or subtest, with the flags of this process.
func commandFor(test, selection string) string {
	var replaced []string
	for f := range strings.FieldsSeq(selection) {
		name, _, _ := strings.Cut(f[1:], "=")
		replaced = append(replaced, name, "stride")
	}
	pattern := "^" + strings.ReplaceAll(regexp.QuoteMeta(test), "/", "$/^") + "$"
	words := slices.Concat([]string{"go run ./tests/sim/replay -run", quoted(pattern), "-shrink=0"}, strings.Fields(selection))
	for _, f := range setFlags(append(replaced, "shrink", "profile")...) {
		words = append(words, quoted(f))
	}
	return strings.Join(words, " ")
}

// quoted returns a word as a shell needs it.
func quoted(word string) string {
	if !strings.ContainsAny(word, ` '"$^\()*?`) {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}

// setFlags returns the simulator's flags that this process has got, except some.
func setFlags(except ...string) (set []string) {
	flag.Visit(func(f *flag.Flag) {
		if !strings.HasPrefix(f.Name, "test.") && !slices.Contains(except, f.Name) {
			set = append(set, fmt.Sprintf("-%s=%s", f.Name, f.Value))
		}
	})
	return set
}

func TestCommandOfAFailure(t *testing.T) {
	got := commandFor("TestSim/7_power,_(one)", "-seeds=1 -seed=7")
	if want := `go run ./tests/sim/replay -run '^TestSim$/^7_power,_\(one\)$' -shrink=0 -seeds=1 -seed=7`; !strings.HasPrefix(got, want) {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
