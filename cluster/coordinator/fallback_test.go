package coordinator

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"

	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/cluster/ring/ringtest"
)

// Any two of five nodes may be down, including the soft primary. The other three serve all
// requests, and see all earlier writes.
func TestAnyTwoOfFiveNodesMayBeDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for a := range 5 {
			for b := range a {
				for entry := range 5 {
					if entry == a || entry == b {
						continue
					}
					tc, list := newFiveNodes(t, op.Sloppy, "k")
					list[entry].submit("set", "k", "before")
					tc.deliverAll()
					tc.takeDown(list[a], list[b])
					name := fmt.Sprintf("%d and %d down, at %d", b, a, entry)
					for i, c := range [][]string{{"get", "", "before"}, {"setnx", "no", "0"}, {"set", "v1"}, {"get", "", "v1"}, {"setnx", "no", "0"}, {"get", "", "v1"}, {"set", "v2"}, {"get", "", "v2"}} {
						r := list[entry].submit(c[0], "k", c[1])
						tc.deliverUntil(r)
						if r.Err != nil || len(c) > 2 && string(r.Out) != c[2] {
							t.Fatalf("%s: %s (%d): %q, %v", name, c[0], i, r.Out, r.Err)
						}
					}
					tc.deliverAll()
					for _, away := range []int{a, b} {
						kept := 0
						for _, n := range list {
							if slices.Contains(n.hintTargets("k"), list[away].id) {
								kept++
								if !n.hasRecord("k") {
									t.Errorf("%s: a node has a hint without the object", name)
								}
							}
						}
						if want := min(1, max(0, 3-away)); kept != want {
							t.Errorf("%s: %d hints for %d, want %d", name, kept, away, want)
						}
					}
				}
			}
		}
	})
}

// With all three replicas down, the two fallbacks serve requests.
func TestFallbacksServeWhenAllReplicasAreDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc, list := newFiveNodes(t, op.Sloppy, "k")
		tc.takeDown(list[:3]...)
		for _, entry := range list[3:] {
			r := entry.submit("set", "k", entry.id.String())
			tc.deliverUntil(r)
			if r.Err != nil {
				t.Fatal(r.Err)
			}
			for _, reader := range list[3:] {
				g := reader.submit("get", "k")
				tc.deliverUntil(g)
				if g.Err != nil || string(g.Out) != entry.id.String() {
					t.Fatalf("%q, %v", g.Out, g.Err)
				}
			}
		}
		kept := append(list[3].hintTargets("k"), list[4].hintTargets("k")...)
		slices.Sort(kept)
		want := []ring.NodeID{list[0].id, list[1].id, list[2].id}
		slices.Sort(want)
		if !slices.Equal(slices.Compact(kept), want) {
			t.Errorf("hints for %v, want %v", kept, want)
		}
	})
}

// Strict mode counts only replicas, and writes nothing when they are too few. Its hints count for
// nothing.
func TestStrictModeCountsOnlyReplicas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for entry := range 5 {
			tc, list := newFiveNodes(t, op.Strict, "k")
			tc.takeDown(list[2])
			if entry == 2 {
				continue
			}
			r := list[entry].submit("set", "k", "v")
			tc.deliverUntil(r)
			if r.Err != nil {
				t.Fatalf("one down, at %d: %v", entry, r.Err)
			}
			if kept := list[0].hintTargets("k"); !slices.Equal(kept, []ring.NodeID{list[2].id}) {
				t.Errorf("the soft primary keeps hints for %v", kept)
			}
			for _, n := range list[3:] {
				if n.hasRecord("k") {
					t.Error("a fallback has a copy")
				}
			}
			if entry == 1 {
				continue
			}
			tc.takeDown(list[1])
			for _, operation := range []string{"set", "get", "setnx"} {
				r := list[entry].submit(operation, "k", "w")
				tc.deliverUntil(r)
				if !errors.Is(r.Err, op.ErrNoQuorum) {
					t.Fatalf("two down, at %d: %s: %v", entry, operation, r.Err)
				}
			}
			if g := list[entry].submitAt(op.Levels{R: op.One}, "get", "k"); true {
				tc.deliverUntil(g)
				if string(g.Out) != "v" {
					t.Errorf("the key holds %q after a refused write, want v", g.Out)
				}
			}
		}
	})
}

// Where every node is a replica, the soft primary keeps the hint. The hint does not count as an
// acknowledgement.
func TestSoftPrimaryKeepsHintWithoutFallback(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := newTestCluster(t, 3, func(o *Options) { o.Defaults.Mode = op.Sloppy })
		list := tc.preferenceList("k")
		tc.takeDown(list[2])
		r := list[1].submit("set", "k", "v")
		tc.deliverUntil(r)
		if r.Err != nil {
			t.Fatal(r.Err)
		}
		if kept := list[0].hintTargets("k"); !slices.Equal(kept, []ring.NodeID{list[2].id}) {
			t.Errorf("hints for %v", kept)
		}
		tc.takeDown(list[1])
		r = list[0].submit("set", "k", "w")
		tc.deliverUntil(r)
		if !errors.Is(r.Err, op.ErrNoQuorum) {
			t.Errorf("one replica of three: %v, want ErrNoQuorum", r.Err)
		}
	})
}

// A node that has left the ring takes no writes as a fallback, even if other nodes do not know yet
// that it has left. It would lose them when it stops.
func TestRemovedNodeIsNoFallback(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc, list := newFiveNodes(t, op.Sloppy, "key")
		last := list[4]
		r, _, err := ring.Replan(tc.ring, ring.Decommission{ID: last.id})
		for err == nil && len(r.Transfers) > 0 {
			next, step := r.Transfers[0], ringtest.Begin
			switch next.Step {
			case ring.Copying:
				step = ringtest.Switch
			case ring.Switched:
				step = ringtest.Finish
			}
			r, err = step(r, next.Driver(), []ring.Partition{next.Partition})
		}
		if err != nil {
			t.Fatal(err)
		}
		last.SetRing(r, true)
		tc.takeDown(list[2], list[3])
		list[0].submit("set", "key", "v")
		tc.deliverAll()
		if last.hasRecord("key") {
			t.Error("a node that has left the ring stores a write")
		}
	})
}
