//go:build linux

package harness

import (
	"testing"
	"time"
)

func TestRoundTripHasBothDelays(t *testing.T) {
	if got, err := RoundTrip(2 * time.Millisecond); err != nil || got < 4*time.Millisecond {
		t.Errorf("%v, %v", got, err)
	}
}

func TestTimeOfChildren(t *testing.T) {
	if got := childrenTime("7 (a) b) S 1 7 7 0 -1 4194560 90 0 0 0 500 600 30 4 20 0"); got != 340*time.Millisecond {
		t.Error(got)
	}
}
