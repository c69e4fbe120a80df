package coordinator

import (
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/liveness"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
)

// The second replica runs a SET. The third is an outlier that answers nothing, and the first has just come back.
func TestPlainWriteWaitsForNoOutlier(t *testing.T) {
	for name, isConnected := range map[string]bool{"the first replica is connected": true, "it is only expected": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWatch(t)
				first, second, outlier := w.list[0], w.list[1], w.list[2]
				w.deliverUntil(first.submit("incr", "k"))
				w.settle()
				outlier.ignoresAsks.Store(isConnected) // or the write has the lead at once, and would read a quorum
				second.node.SetOutlier(outlier.id, true)
				second.node.SetReach(outlier.id, quorum.Slow)
				second.node.SetReach(first.id, quorum.Unknown)
				if isConnected {
					second.node.SetReach(first.id, quorum.Suspect)
				}
				second.node.Expect(second.node.PeerOf(first.id))

				r := second.submit("set", "k", "0")
				if took := w.run(r, time.Minute, outlier); r.Err != nil || took > 3*liveness.PingEvery {
					t.Errorf("%v after %v", r.Err, took)
				}
				if _, leads := first.node.Owner.Lead(w.ring.PartitionOf(ring.TokenOf(0, []byte("k")))); leads && isConnected {
					t.Error("the first replica still has the lead, and could increment the key beside the SET")
				}
			})
		})
	}
}
