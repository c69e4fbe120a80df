package coordinator

import (
	"errors"
	"testing"
	"testing/synctest"

	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
)

// One of three copies is damaged before a request. The request ends as if it were not, and the copy
// is whole afterwards.
func TestDamagedRecordIsReplaced(t *testing.T) {
	for _, c := range []struct {
		name  string
		role  int // of the damaged node
		entry int // of the node that gets the request
		run   []string
		want  string // value of the key afterwards
	}{
		{"a plain write at the soft primary", 0, 0, []string{"set", "k", "w"}, "w"},
		{"a write brought by another node", 0, 1, []string{"set", "k", "w"}, "w"},
		{"a write that depends on the value", 0, 0, []string{"append", "k", "w"}, "vw"},
		{"the same, brought by another node", 0, 2, []string{"append", "k", "w"}, "vw"},
		{"a replica that takes a write", 1, 0, []string{"set", "k", "w"}, "w"},
		{"a replica that takes an addition", 2, 0, []string{"append", "k", "w"}, "vw"},
		{"a read", 0, 0, []string{"get", "k"}, "v"},
		{"a read by another node", 1, 0, []string{"get", "k"}, "v"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tc := newTestCluster(t, 3)
				list := tc.preferenceList("k")
				list[0].submit("set", "k", "v")
				tc.deliverAll()
				list[c.role].damageRecords()
				r := list[c.entry].submit(c.run[0], c.run[1:]...)
				tc.deliverAll()
				if !r.finished() || r.Err != nil {
					t.Fatalf("finished %v, %v", r.finished(), r.Err)
				}
				tc.deliverAll()
				if c.run[0] != "get" || c.role == c.entry {
					if !list[c.role].allReadable() {
						t.Error("the record is still damaged")
					}
				}
				for _, n := range list {
					r := n.submitAt(op.Levels{R: op.All}, "get", "k")
					tc.deliverAll()
					if c.run[0] != "get" && (r.Err != nil || string(r.Out) != c.want) {
						t.Errorf("%q, %v; want %q", r.Out, r.Err, c.want)
					}
				}
				if n := list[c.role].reads.RepairsUnderWay(); n != 0 {
					t.Errorf("%d records are still being replaced", n)
				}
			})
		})
	}
}

// A replica with a damaged record acknowledges a write only once it has replaced the record. So a
// quorum never misses an acknowledged write.
func TestDamagedReplicaAcknowledgesOnlyAfterRepair(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := newTestCluster(t, 3)
		list := tc.preferenceList("k")
		primary, second, third := list[0], list[1], list[2]
		primary.submit("set", "k", "v")
		tc.deliverAll()
		second.damageRecords()
		// Without the third replica, the second one cannot find writes that only these two have
		// acknowledged.
		for _, n := range []*testNode{primary, second} {
			n.node.SetReach(third.id, quorum.Down)
			n.Lost(third.id)
		}
		r := primary.submit("set", "k", "w")
		tc.deliverAll()
		if !r.finished() || r.Err == nil {
			t.Fatalf("finished %v, %v; want an error, because the second replica cannot acknowledge", r.finished(), r.Err)
		}
		if second.allReadable() {
			t.Error("the record was replaced by that of one other replica")
		}
		for _, n := range []*testNode{primary, second} {
			n.node.SetReach(third.id, quorum.Up)
		}
		again := primary.submit("set", "k", "x")
		tc.deliverAll()
		if !again.finished() || again.Err != nil || !second.allReadable() {
			t.Errorf("with all replicas up: finished %v, %v, record readable %v", again.finished(), again.Err, second.allReadable())
		}
	})
}

// The only copy of a record is damaged. A write that replaces whatever is there succeeds. Reads,
// and operations that depend on the value, end in ErrCorrupt.
func TestDamageOfOnlyCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := newTestCluster(t, 1)
		n := tc.preferenceList("k")[0]
		n.submit("set", "k", "v")
		n.damageRecords()
		for _, c := range []string{"get", "append"} {
			r := n.submit(c, "k", "w")
			if !r.finished() || !errors.Is(r.Err, op.ErrCorrupt) {
				t.Errorf("%s: finished %v, %v", c, r.finished(), r.Err)
			}
		}
		if r := n.submit("set", "k", "w"); r.Err != nil || !n.allReadable() {
			t.Errorf("set: %v", r.Err)
		}
		if r := n.submit("get", "k"); r.Err != nil || string(r.Out) != "w" {
			t.Errorf("get: %q, %v", r.Out, r.Err)
		}
	})
}
