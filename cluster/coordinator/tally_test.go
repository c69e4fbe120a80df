package coordinator

import (
	"testing"
	"testing/synctest"

	"kvstore/cluster/op"
)

func TestOverlap(t *testing.T) {
	two := placement{N: 6, Local: 0b000111, NumDCs: 2} // three replicas in each of two data centres
	one := placement{N: 3, Local: 0b111, NumDCs: 1}
	for _, c := range []struct {
		p    *placement
		r, w op.Level
		want bool
	}{
		{&one, op.Quorum, op.Quorum, true},
		{&one, op.One, op.Quorum, false},
		{&one, op.One, op.All, true},
		{&one, op.LocalQuorum, op.LocalQuorum, true},
		{&two, op.Quorum, op.Quorum, true},
		{&two, op.LocalQuorum, op.LocalQuorum, true},
		{&two, op.LocalQuorum, op.LocalOne, false},
		{&two, op.LocalQuorum, op.EachQuorum, true},
		{&two, op.LocalQuorum, op.Quorum, false}, // only one of the four acknowledgements may be local
		{&two, op.LocalOne, op.All, true},
		{&two, op.LocalOne, op.Quorum, false},
	} {
		if got := c.p.Overlap(c.r, c.w); got != c.want {
			t.Errorf("%v + %v of %d: %v", c.r, c.w, c.p.N, got)
		}
	}
}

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
