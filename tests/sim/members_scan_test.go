package sim

import (
	"context"
	"testing"
	"time"

	"kvstore/cluster/keyspace"
	"kvstore/cluster/node"
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/tests/need"
)

// A new replica lists nothing until it has caught up, and the level all needs it.
func TestScanBesideADecommission(t *testing.T) {
	need.Long(t)
	runMembershipScene(t, 4, 4, func(s *scene) {
		node, leaving, done := s.machines[0].up(), s.machines[1].nodeID, false
		s.operate(s.machines[0], "decommission n1", replan(ring.Decommission{ID: leaving}), nil)
		s.background.Go(func() {
			for node.Ring().Member(leaving) != nil && !t.Failed() {
				if n, err := countByScan(node); n != len(s.c.Keys) || err != nil {
					t.Errorf("a scan has found %d keys: %v", n, err)
				}
			}
			s.loop.after(0, func() { done = true })
		})
		s.await(time.Minute, "the end of the scans", func() bool { return done })
	})
}

func countByScan(n *node.Node) (keys int, err error) {
	for q := (keyspace.Query{Count: 100, Slots: ring.AllSlots(), Levels: op.Levels{R: op.All}}); ; {
		page, err := n.Keyspace.Scan(context.Background(), q)
		if keys, q.Cursor = keys+len(page.Keys), page.Cursor; q.Cursor == 0 {
			return keys, err
		}
	}
}
