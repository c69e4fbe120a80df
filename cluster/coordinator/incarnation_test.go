package coordinator

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"

	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
)

// A node loses increments that it has made, while only fallbacks hold them. Once the fallbacks have
// sent them to the replicas, these increments count, as do those that the node has made since.
func TestIncrementsSurviveDataLossAtTheirNode(t *testing.T) {
	incr := func(o *Options) {
		o.Ops["incr"] = &op.Op{Name: "incr", Write: true, Run: func(c *op.Call) {
			n, _ := strconv.Atoi(string(c.Value))
			c.Add(1)
			c.Out = strconv.AppendInt(c.Out, int64(n+1), 10)
		}}
	}
	damage := func(n *testNode) {
		n.store.mu.Lock()
		defer n.store.mu.Unlock()
		for name := range n.store.records {
			if !strings.HasPrefix(name, "hint") {
				n.store.records[name] = []byte{0xff, 0xff}
			}
		}
	}
	for name, lose := range map[string]func(n *testNode, p ring.Partition){
		"nothing":  func(*testNode, ring.Partition) {},
		"a record": func(n *testNode, _ ring.Partition) { damage(n) },
		"a record that a read repairs": func(n *testNode, _ ring.Partition) {
			damage(n)
			n.submit("get", "k")
			n.cluster.deliverAll()
		},
		"its copy, which is filled": func(n *testNode, p ring.Partition) {
			n.store.mu.Lock()
			clear(n.store.records)
			n.store.mu.Unlock()
			n.node.SetFilled(p, false)
			n.node.SetFilled(p, true)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tc, list := newFiveNodes(t, op.Sloppy, "k", incr)
				n, token := list[0], ring.TokenOf(0, []byte("k"))
				count := func() {
					r := n.submit("incr", "k")
					if tc.deliverAll(); !r.finished() || r.Err != nil {
						t.Fatal(r.finished(), r.Err)
					}
				}
				tc.takeDown(list[1], list[2])
				for range 5 {
					count()
				}
				tc.bringUp(list[1], list[2])
				lose(n, tc.ring.PartitionOf(token))
				count()
				for _, fallback := range list[3:] {
					kept := fallback.record()
					for _, to := range list[1:3] {
						to.Merge(replica.Key{Token: token, Name: []byte("k")}, kept, func(err error) {
							if err != nil {
								t.Error(err)
							}
						})
					}
				}
				tc.deliverAll()
				tc.takeDown(list[3:]...)
				got := n.submitAt(op.Levels{R: op.All}, "get", "k")
				if tc.deliverAll(); string(got.Out) != "6" {
					t.Errorf("six acknowledged increments are %q, %v", got.Out, got.Err)
				}
			})
		})
	}
}

// OnRetired is called once for each partition, and not for those of Options.Retired.
func TestRetiredIncarnationsAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var reported []ring.Partition
		tc := newTestCluster(t, 3, func(o *Options) {
			if o.Self == 1 {
				o.Retired, o.OnRetired = []ring.Partition{3}, func(p ring.Partition) { reported = append(reported, p) }
			}
		})
		n := tc.nodes[1]
		n.node.SetFilled(5, false)
		n.node.NoteLostRecords(5)
		n.node.NoteLostRecords(3)
		n.node.NoteLostRecords(7)
		if !slices.Equal(reported, []ring.Partition{5, 7}) {
			t.Errorf("BegunAnew was called for %v", reported)
		}
		for p := range ring.Partition(tc.ring.Q) {
			ownIncarnation := n.node.Incarnation(n.node.View(), p) == n.node.Options.Incarnation
			if want := p != 3 && p != 5 && p != 7; ownIncarnation != want {
				t.Errorf("partition %d: writes under the node's own incarnation: %v", p, ownIncarnation)
			}
		}
	})
}
