package pipeline

import (
	"testing"

	"kvstore/cluster/op"
	"kvstore/tests/need"
)

func TestPagesOfLongRepliesShareTheirMemory(t *testing.T) {
	need.NoRace(t) // pools drop items under the race detector
	var out []byte
	if n := testing.AllocsPerRun(100, func() { out = appendOrTake(out[:0], append(op.GrowPage(nil), "page"...)) }); n > 0 || string(out) != "page" {
		t.Errorf("%v allocations for the page %q", n, out)
	}
}
