package coordinator

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/rpc/wire"
	"kvstore/tests/need"
)

// makeHot makes a key hot at some nodes.
func (tc *testCluster) makeHot(key string, nodes ...*testNode) {
	tc.t.Helper()
	now := time.Unix(1000, 0)
	for _, n := range nodes {
		n.node.TickHot(now)
		for range 150 {
			n.submit("get", key)
			tc.deliverAll()
		}
		n.node.TickHot(now.Add(time.Second))
		if n.node.HotKeys() != 1 {
			tc.t.Fatalf("%d hot keys at %v", n.node.HotKeys(), n.id)
		}
	}
}

// countReads reads a key several times at each of some nodes, and returns how often each position
// of its preference list was read.
func (tc *testCluster) countReads(key string, times int, l op.Levels, entries ...*testNode) (work []int) {
	tc.t.Helper()
	list := tc.preferenceList(key)
	work = make([]int, len(list))
	for _, n := range tc.nodes {
		n.onSend = func(m *wire.Message) error {
			if m.Kind == wire.ReadReply {
				work[slices.Index(list, n)]++
			}
			return nil
		}
	}
	for _, n := range entries {
		for range times {
			a := n.submitAt(l, "get", key)
			tc.deliverAll()
			if !a.finished() || a.Err != nil || string(a.Out) != "v" {
				tc.t.Fatalf("get at %v: finished %v, %q, %v", n.id, a.finished(), a.Out, a.Err)
			}
		}
		if pos := slices.Index(list, n); pos >= 0 {
			work[pos] += times // reads of the local copy
		}
	}
	for _, n := range tc.nodes {
		n.onSend = nil
	}
	return work
}

// isEven reports whether each number is within a tenth of the average.
func isEven(work []int) bool {
	sum := 0
	for _, w := range work {
		sum += w
	}
	part := float64(sum) / float64(len(work))
	return float64(slices.Max(work)) <= 1.1*part && float64(slices.Min(work)) >= 0.9*part
}

// Clients of all nodes read one hot key, and each replica does the same work. A key that is not hot
// is read from the first replicas of its list, whichever nodes the clients use.
func TestReadsOfHotKeyAreSpread(t *testing.T) {
	need.Long(t)
	for _, nodes := range []int{3, 5, 8} {
		for _, l := range []op.Levels{{R: op.Quorum, W: op.Quorum}, {R: op.One, W: op.Quorum}, {R: op.One, W: op.One}, {R: op.Two, W: op.One}, {R: op.One, W: op.All}} {
			t.Run(fmt.Sprintf("%d nodes r=%v w=%v", nodes, l.R, l.W), func(t *testing.T) {
				// In a bubble no time passes while messages are delivered, so no read is hedged.
				synctest.Test(t, func(t *testing.T) { spreadReads(t, nodes, l) })
			})
		}
	}
}

func spreadReads(t *testing.T, nodes int, l op.Levels) {
	tc := newTestClusterOf(t, nodes, 3)
	var all []*testNode
	for id := range nodes {
		all = append(all, tc.nodes[tc.ring.Members[id].ID])
	}
	all[0].submitAt(op.Levels{W: op.All}, "set", "key", "v")
	tc.deliverAll()
	const times = 120
	before := tc.countReads("key", times, l, all...)
	tc.makeHot("key", all...)
	after := tc.countReads("key", times, l, all...)
	t.Logf("reads by position: %v before, %v when hot", before, after)
	fixed := l.R == op.One || l.W == op.One // each node reads the same replicas, so the work is divided by nodes
	if l.R == op.Quorum && isEven(before) {
		t.Errorf("reads by position before the key is hot: %v, want an uneven distribution", before)
	}
	if !isEven(after) && !(fixed && slices.Max(after)-slices.Min(after) <= times) {
		t.Errorf("reads by position: %v", after)
	}
}

// Replicas that are down get no reads, late ones are avoided, and the rest share the work.
func TestHotKeyIsReadFromPromptReplicas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, reach := range []quorum.Reach{quorum.Down, quorum.Slow} {
			for away := range 3 {
				tc, list := newFiveNodes(t, op.Strict, "key")
				list[0].submitAt(op.Levels{W: op.All}, "set", "key", "v")
				tc.deliverAll()
				tc.makeHot("key", list...)
				for _, n := range list {
					if n != list[away] {
						n.node.SetReach(list[away].id, reach)
					}
				}
				others := slices.Delete(slices.Clone(list), away, away+1)
				work := tc.countReads("key", 200, op.Levels{}, others...)
				if work[away] != 0 {
					t.Errorf("position %d has reach %v and is read: %v", away, reach, work)
				}
				if left := slices.Delete(slices.Clone(work), away, away+1); !isEven(left) {
					t.Errorf("position %d has reach %v; reads of the others: %v", away, reach, left)
				}
			}
		}
	})
}

// All reads of a hot key succeed when a replica goes down while they are under way.
func TestReadsOfHotKeySurviveLossOfReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc, list := newFiveNodes(t, op.Sloppy, "key")
		list[0].submitAt(op.Levels{W: op.All}, "set", "key", "v")
		tc.deliverAll()
		tc.makeHot("key", list...)
		entry := list[4]
		var reads []*clientRequest
		for range 100 {
			reads = append(reads, entry.submit("get", "key"))
		}
		for ok := true; ok; {
			_, ok = tc.take(entry, list[1], 0)
		}
		tc.takeDown(list[1])
		tc.deliverAll()
		for _, a := range reads {
			if !a.finished() || a.Err != nil || string(a.Out) != "v" {
				t.Fatalf("finished %v, %q, %v", a.finished(), a.Out, a.Err)
			}
		}
	})
}

// Where two reads need not meet, a node that is no replica keeps reading the same replica of a hot
// key. So it never returns an older value than before.
func TestReadsOfHotKeyAreMonotonic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, l := range []op.Levels{{R: op.One, W: op.One}, {R: op.One, W: op.All}, {R: op.One, W: op.Quorum}} {
			tc, list := newFiveNodes(t, op.Strict, "key")
			list[0].submitAt(op.Levels{W: op.All}, "set", "key", "v")
			tc.deliverAll()
			tc.makeHot("key", list...)
			for _, entry := range list[3:] {
				if work := tc.countReads("key", 50, l, entry); slices.Max(work) != 50 {
					t.Errorf("r=%v w=%v: reads by position: %v", l.R, l.W, work)
				}
			}
		}
	})
}

// Only one replica has a version. Once a quorum read has returned it, all later ones do.
func TestHotKeyIsRepairedBeforeAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc, list := newFiveNodes(t, op.Strict, "key")
		list[0].submitAt(op.Levels{W: op.All}, "set", "key", "v")
		tc.deliverAll()
		tc.makeHot("key", list...)
		for round := range 50 {
			value := fmt.Sprint(round)
			tc.storeAtOne(list[0], "key", value)
			seen := false
			for i := range 20 {
				a := list[i%5].submit("get", "key")
				tc.deliverAll()
				if a.Err != nil || seen && string(a.Out) != value {
					t.Fatalf("round %d: %q after %q, %v", round, a.Out, value, a.Err)
				}
				seen = seen || string(a.Out) == value
			}
			if !seen {
				t.Fatalf("round %d: the new version was never read", round)
			}
		}
	})
}

// Reads of a hot key stay within the data centre where they can.
func TestHotKeyIsReadInLocalDataCentre(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := newTestClusterOf(t, 6, 6) // three in data centre east, three in west
		list := tc.preferenceList("key")
		list[0].submitAt(op.Levels{W: op.All}, "set", "key", "v")
		tc.deliverAll()
		tc.makeHot("key", list...)
		for i, entry := range list {
			for pos, n := range tc.countReads("key", 60, op.Levels{R: op.Three}, entry) {
				if near := tc.dc(list[pos].id) == tc.dc(entry.id); near && n == 0 || !near && n > 0 {
					t.Errorf("position %d reads position %d %d times", i, pos, n)
				}
			}
		}
	})
}

// Reads that are part of a write, and reads of other keys, ask replicas in the order of the
// preference list.
func TestOnlyHotKeysAreSpread(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc, list := newFiveNodes(t, op.Strict, "key")
		for _, key := range []string{"key", "other"} {
			list[0].submitAt(op.Levels{W: op.All}, "set", key, "v")
			tc.deliverAll()
		}
		tc.makeHot("key", list...)
		before := list[4].node.Metrics.SpreadReads.Load()
		tc.countReads("other", 10, op.Levels{}, list[4])
		if n := list[4].node.Metrics.SpreadReads.Load() - before; n != 0 {
			t.Errorf("%d reads of a key that is not hot were spread", n)
		}
		list[4].node.TickHot(time.Unix(1100, 0))
		if work := tc.countReads("key", 10, op.Levels{}, list[4]); !slices.Equal(work, []int{10, 10, 0}) || list[4].node.HotKeys() != 0 {
			t.Errorf("reads of a key that is not hot any more, by position: %v", work)
		}
	})
}
