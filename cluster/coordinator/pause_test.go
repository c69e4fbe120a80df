package coordinator

import (
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/owner"
)

// During a pause other nodes may have written in place of this one. It reads a quorum for
// operations that depend on the value, even before it notices that its connections are broken.
func TestPauseUnsettlesPartitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, pause := range []time.Duration{owner.PauseAfter / 2, 2 * owner.PauseAfter} {
			tc, list := newFiveNodes(t, op.Sloppy, "k")
			list[0].Heartbeat()
			time.Sleep(pause)
			list[0].submit("setnx", "k", "v")
			tc.settle()
			if got := list[0].Metrics.QuorumFirst.Load() != 0; got != (pause > owner.PauseAfter) {
				t.Errorf("after %v a quorum was read: %v", pause, got)
			}
		}
	})
}
