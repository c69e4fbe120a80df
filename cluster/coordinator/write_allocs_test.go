package coordinator

import (
	"testing"
	"testing/synctest"
)

// Most forwarded writes end without a message, because their origin has answered its client.
func TestEndOfForwardedWriteAllocatesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestClusterOf(t, 3, 3).preferenceList("k")[0].writes.Get().(*writeOp)
		w.originPos, w.outcome = 1, runStored
		if n := testing.AllocsPerRun(1000, func() { w.answerOrigin(nil) }); n != 0 {
			t.Errorf("%v allocations", n)
		}
	})
}
