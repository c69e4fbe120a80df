package coordinator

import (
	"testing"
	"testing/synctest"

	"kvstore/cluster/op"
)

// local_quorum counts the data centre of the node that the client is connected to, wherever the
// soft primary is.
func TestLocalWriteCountsDataCentreOfEntryNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := newTestCluster(t, 6)
		list := tc.preferenceList("k")
		primary := list[0]
		var entry *testNode
		home := tc.ring.Member(primary.id).DC
		for _, n := range list {
			if tc.ring.Member(n.id).DC != home {
				entry = n
				break
			}
		}
		w := entry.submitAt(op.Levels{W: op.LocalQuorum}, "set", "k", "v")
		tc.deliver(entry, primary, 0)
		for _, n := range list[1:] { // all other replicas in the data centre of the soft primary, and no others
			if tc.ring.Member(n.id).DC == home {
				tc.deliverBetween(primary, n)
				tc.deliverBetween(n, primary)
			}
		}
		tc.deliverBetween(primary, entry)
		if w.finished() {
			t.Fatal("acknowledged before a quorum of the client's data centre holds it")
		}
		tc.deliverAll()
		if !w.finished() || w.Err != nil {
			t.Fatal(w.Err)
		}
	})
}
