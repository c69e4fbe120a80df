package coordinator

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"

	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/wire"
	"kvstore/tests/pinned"
)

// The bodies of transactions and of shared reads. Package wire pins the fields around them.
func TestPinnedBodies(t *testing.T) {
	p := pinned.Open(t)
	k := replica.Key{DB: 1, Name: []byte("key")}
	p.Check("entry", appendEntry(nil, wire.Covering, k, []byte("object")))
	p.Check("levels", fmt.Appendf(nil, "%d %d", []op.Level{op.One, op.Two, op.Quorum, op.All, op.LocalOne, op.LocalQuorum, op.EachQuorum}, []op.Mode{op.Sloppy, op.Strict}))
	p.Check("operations", fmt.Appendln(nil, Transaction.Name, Snapshot.Name))
	// record pins the first message of each kind and method. Objects have the times of events, so they are left out.
	record := func(tc *testCluster, scene string, run func()) {
		var mu sync.Mutex
		first := map[string][]byte{}
		for _, n := range tc.nodes {
			n.o.Gate = speaking(8)
			n.onSend = func(m *wire.Message) error {
				mu.Lock()
				defer mu.Unlock()
				if name := fmt.Sprintf("%s, %v %d from %d", scene, m.Kind, m.Method, n.id); first[name] == nil && len(m.Body)+len(m.Args) > 0 {
					first[name] = bytes.Join(append(slices.Clone(m.Args), m.Body), []byte(" "))
				}
				return nil
			}
		}
		run()
		for _, name := range slices.Sorted(maps.Keys(first)) {
			p.Check(name, first[name])
		}
	}
	inTxnScene(t, func(s *txnScene) {
		record(s.testCluster, "two slots", func() { s.expect(s.run(s.a, "set A1 x; set B1 y; get B1"), "OK,OK,y,") })
		record(s.testCluster, "one slot", func() { s.expect(s.run(s.b, "set A1 x; incr A2"), "OK,1,") })
		record(s.testCluster, "snapshot", func() { s.expect(s.snapshot(s.c, op.All, "get A3; get A4"), ",,") })
	})
	syncTest(t, func(_ *testing.T, sc *syncCluster) {
		record(sc.testCluster, "shared read", func() { sc.expect(sc.a.get(), "old") })
	})
}
