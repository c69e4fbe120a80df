package coordinator

import (
	"testing"
	"testing/synctest"

	"kvstore/cluster/op"
	"kvstore/cluster/rpc/wire"
	"kvstore/tests/pinned"
)

func TestPinnedRelayList(t *testing.T) {
	p := pinned.Open(t)
	synctest.Test(t, func(t *testing.T) {
		tc := newTestCluster(t, 6)
		tc.preferenceList("k")[0].submitAt(op.Levels{W: op.All}, "set", "k", "v")
		for _, e := range tc.takeAll() {
			var m wire.Message
			if _, err := m.Decode(e.bytes); err == nil && len(m.Relay) > 0 {
				p.Check("others", m.Relay)
			}
		}
	})
}
