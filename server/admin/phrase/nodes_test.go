package phrase

import (
	"testing"

	"kvstore/server/admin"
)

func TestMoveIsCompleteOnlyAtItsEnd(t *testing.T) {
	for m, want := range map[admin.NodeMoving]float64{
		{Planned: 2, Done: 1, Moving: 1, Bytes: 50, AllBytes: 100}:  0.75,
		{Planned: 2, Done: 1, Moving: 1, Bytes: 130, AllBytes: 100}: 0.99,
		{Planned: 2, Done: 2, Dropping: 1}:                          1,
	} {
		if got := MovedPart(&m); got != want {
			t.Errorf("%+v: got %v, want %v", m, got, want)
		}
	}
}
