//go:build invariants

package owner

import (
	"errors"
	"testing"
)

// Each of these faults once kept the conditional writes of a partition waiting for good.
func TestSearchFindsEndlessRequests(t *testing.T) {
	for broken, name := range map[rule]string{breakTies: "one stamp", answerAtOnce: "crossing", askOn: "lost connection"} {
		if worlds, err := plots[name].search(broken); !errors.Is(err, errEndless) {
			t.Errorf("without rule %d, %d worlds of %q: %v", broken, worlds, name, err)
		}
	}
}
