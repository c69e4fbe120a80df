package merkle

import (
	"bytes"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/ring"
	"kvstore/cluster/ring/ringtest"
)

// outsider returns a world of three nodes with two replicas of each partition, a partition, and the
// indexes of its replicas and of the other node.
func outsider(t *testing.T) (w *world, p ring.Partition, a, b, out int) {
	w = newWorldOf(t, 3, 2)
	list := w.ring.Replicas(p)
	a, b = int(list[0]-1), int(list[1]-1)
	return w, p, a, b, 3 - a - b
}

// deleteAndCollect makes two replicas delete a key and collect the tombstone. It returns the key,
// and the first replica's disk from before.
func (w *world) deleteAndCollect(p ring.Partition, a, b int) (gone string, old image) {
	gone = w.names(p, 1)[0]
	w.set(gone, "v", a, b)
	old = w.nodes[a].engine.image()
	w.del(gone, a, b)
	w.nodes[a].keeper.Start()
	w.nodes[b].keeper.Start()
	time.Sleep(5 * time.Hour)
	return gone, old
}

// A replica has an old disk, and the other one is down. A node that enters was no replica, but
// knows their collected horizon.
func TestEnterFromOldDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, p, a, b, out := outsider(t)
		gone, old := w.deleteAndCollect(p, a, b)
		if err := w.nodes[b].keeper.NewIntroduction(w.nodes[out].id).Run(t.Context()); err != nil {
			t.Fatal(err)
		}
		w.nodes[b].away(true)
		w.nodes[a].begin(&old)
		if _, err := w.enter(p, out, 1, a); err == nil || w.nodes[out].get(gone) != "-" {
			t.Errorf("%v, what was deleted is %s", err, w.nodes[out].get(gone))
		}
	})
}

// A replica has an old disk, and is connected to no node that knows it, except one that enters.
// That node reports the horizon before reads use both copies.
func TestEnterReportsHorizon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, p, a, b, out := outsider(t)
		_, old := w.deleteAndCollect(p, a, b)
		w.nodes[a].begin(&old)
		if _, err := w.enter(p, out, 1, b, a); err != nil {
			t.Fatal(err)
		}
		if !w.nodes[a].keeper.partitionState(p).filling {
			t.Error("the replica answers with an old disk")
		}
	})
}

// names returns n names of keys of a partition.
func (w *world) names(p ring.Partition, n int) (names []string) {
	for i := 0; len(names) < n; i++ {
		if name := fmt.Sprint("key", i); w.ring.PartitionOf(ring.TokenOf(0, []byte(name))) == p {
			names = append(names, name)
		}
	}
	return names
}

// same checks that two nodes have the same records of some keys.
func (w *world) same(names []string, a, b int) {
	w.t.Helper()
	for _, name := range names {
		if x, y := w.nodes[a].engine.at(name), w.nodes[b].engine.at(name); !bytes.Equal(x, y) {
			w.t.Errorf("%s differs: %x and %x", name, x, y)
		}
	}
}

// enter makes a node copy a partition from others, and returns the number of copied keys.
func (w *world) enter(p ring.Partition, at, enough int, from ...int) (keys int, err error) {
	ids := make([]ring.NodeID, len(from))
	for i, f := range from {
		ids[i] = w.nodes[f].id
	}
	err = w.nodes[at].keeper.Enter(w.t.Context(), p, ids, enough, func(n int, _ int64) { keys += n })
	return keys, err
}

func TestEnter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, p, a, b, out := outsider(t)
		names := w.names(p, 2000)
		for _, name := range names {
			w.set(name, "v", a, b)
		}
		for _, name := range names[:100] {
			w.del(name, a, b)
		}
		keys, err := w.enter(p, out, 1, a)
		if err != nil || keys != len(names) {
			t.Fatal(keys, err)
		}
		w.same(names, a, out)
		// After a few writes, a second Enter copies only those.
		w.set(names[500], "newer", a, b)
		w.set(names[700], "at the one that enters", out)
		if keys, err = w.enter(p, out, 1, a); err != nil || keys > 20 {
			t.Fatal(keys, err)
		}
		w.same(names, a, out)
		if got := w.nodes[a].get(names[700]); got != "at the one that enters" {
			t.Error(got)
		}
	})
}

// A copy from an earlier time as a replica restores no value whose tombstone is gone, neither when
// the node enters again nor when it gives.
func TestEnterWithOldCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, p, a, b, out := outsider(t)
		names := w.names(p, 60)
		for _, name := range names {
			w.set(name, "v", a, b, out)
		}
		for _, name := range names[:20] {
			w.del(name, a, b)
		}
		w.nodes[a].keeper.Start()
		w.nodes[b].keeper.Start()
		time.Sleep(5 * time.Hour)
		if n := w.nodes[a].engine.len(); n != 40 {
			t.Fatalf("%d records are left", n)
		}
		w.set(names[0], "written again", out)
		late := names[0]
		if err := w.nodes[out].keeper.Give(t.Context(), p, w.nodes[a].id, nil); err != nil {
			t.Fatal(err)
		}
		if got := w.nodes[a].get(late); got != "written again" {
			t.Errorf("what is new was not given: %s", got)
		}
		if _, err := w.enter(p, out, 1, a); err != nil {
			t.Fatal(err)
		}
		for _, name := range names[1:20] {
			for i, n := range w.nodes {
				if got := n.get(name); got != "-" {
					t.Fatalf("%s is back at node %d: %s", name, i, got)
				}
			}
		}
		w.same(names, a, out)
		if mine, theirs := w.nodes[out].keeper.partitionState(p), w.nodes[a].keeper.partitionState(p); mine.collected != theirs.collected || mine.agreed != theirs.agreed || mine.collected == 0 {
			t.Errorf("it stands at %+v, its source at %+v", mine, theirs)
		}
	})
}

// If no node leaves, a copy takes from as many replicas as are needed to have every write.
func TestEnterFromQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, p, a, b, out := outsider(t)
		names := w.names(p, 300)
		for i, name := range names {
			w.set(name, "v", []int{a, b}[i%2])
		}
		if _, err := w.enter(p, out, 0, a, b); err != nil {
			t.Fatal(err)
		}
		for _, name := range names {
			if got := w.nodes[out].get(name); got != "v" {
				t.Fatalf("%s is %s", name, got)
			}
		}
		w.nodes[b].down.Store(true)
		w.nodes[a].down.Store(true)
		if _, err := w.enter(p, out, 0, a, b); err == nil {
			t.Error("it entered without a source")
		}
	})
}

func TestHorizonsDuringTransfer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, p, a, b, _ := outsider(t)
		names := w.names(p, 20)
		for _, name := range names {
			w.del(name, a, b)
		}
		w.nodes[b].mu.Lock()
		w.nodes[b].moving = map[ring.Partition]bool{p: true}
		w.nodes[b].mu.Unlock()
		w.nodes[a].keeper.Start()
		w.nodes[b].keeper.Start()
		time.Sleep(5 * time.Hour)
		if n := w.nodes[a].engine.len(); n != len(names) {
			t.Errorf("%d records are left of %d", n, len(names))
		}
		w.nodes[b].mu.Lock()
		w.nodes[b].moving = nil
		w.nodes[b].mu.Unlock()
		time.Sleep(5 * time.Hour)
		if n := w.nodes[a].engine.len(); n != 0 {
			t.Errorf("%d records are left", n)
		}
	})
}

// A node that replaces a dead one answers no reads until it is filled.
func TestAppoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3)
		names := w.names(1, 100)
		for _, name := range names {
			w.set(name, "v", 0, 1)
		}
		k := w.nodes[2].keeper
		if err := k.Appoint([]ring.Partition{1}); err != nil {
			t.Fatal(err)
		}
		if w.nodes[2].answers() {
			t.Error("it answers reads")
		}
		if err := k.Fill(t.Context(), 1, func(int, int64) {}); err != nil {
			t.Fatal(err)
		}
		w.same(names, 0, 2)
		if !w.nodes[2].answers() {
			t.Error("it answers no reads")
		}
		if err := k.Forget(1); err != nil || k.partitionState(1).filling {
			t.Error(err)
		}
	})
}

// If further replicas are dead, their data is lost. The copies are filled one after the other, from
// the living replicas.
func TestAppointWithDeadReplicas(t *testing.T) {
	for _, dead := range [][]ring.NodeID{{2}, {1, 2}} {
		t.Run(fmt.Sprint(len(dead)), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, 3)
				names := w.names(1, 50)
				for _, name := range names {
					w.set(name, "v", 0, 1)
				}
				for _, id := range dead {
					m, _ := w.ring.Index(id)
					w.ring.Members[m].State = ring.Removed
					w.nodes[id-1].down.Store(true)
				}
				k := w.nodes[2].keeper
				if err := k.Appoint([]ring.Partition{1}); err != nil {
					t.Fatal(err)
				}
				if err := k.Fill(t.Context(), 1, func(int, int64) {}); err != nil {
					t.Fatal(err)
				}
				if len(dead) == 1 {
					w.same(names, 0, 2)
				}
				if !w.nodes[2].answers() {
					t.Error("it answers no reads")
				}
			})
		})
	}
}

// A copy that has left the table, but still gets writes and serves as a source, also has its sums
// recomputed, because its successor waits for them.
func TestRebuildSumsOfPartner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, _, _, _, _ := outsider(t)
		r, _, err := ring.Replan(w.ring, ring.Weight{ID: 1, W: 0.25})
		if err != nil || len(r.Transfers) == 0 || r.Transfers[0].From != 1 {
			t.Fatalf("%v, %v", r.Transfers, err)
		}
		moved := r.Transfers[0]
		for _, step := range []func(*ring.Ring, ring.NodeID, []ring.Partition) (*ring.Ring, error){ringtest.Begin, ringtest.Switch} {
			if r, err = step(r, moved.To, []ring.Partition{moved.Partition}); err != nil {
				t.Fatal(err)
			}
		}
		if w.ring = r; !isPartner(r, moved.Partition, 1) || r.Holds(moved.Partition, 1) {
			t.Fatal("it is no partner")
		}
		n := w.nodes[0]
		l := testLeaves(moved.Partition)
		n.engine.inexact[l.lo] = true
		n.keeper.Start()
		time.Sleep(time.Minute)
		if n.keeper.stateOf(r, moved.Partition).flags&flagInexact != 0 {
			t.Error("its sums are not recomputed")
		}
	})
}

// Two goroutines fill a copy. If both copy from the same replica, it counts once.
func TestConcurrentFills(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3)
		names := w.names(1, 2)
		w.set(names[0], "v", 0)
		w.set(names[1], "v", 1)
		k := w.nodes[2].keeper
		if err := k.Appoint([]ring.Partition{1}); err != nil {
			t.Fatal(err)
		}
		w.meet = func(_, to *node, op byte) {
			if time.Sleep(time.Millisecond); op != opStates && to == w.nodes[1] {
				to.down.Store(true)
			}
		}
		var both sync.WaitGroup
		for range 2 {
			both.Go(func() { _ = k.Fill(t.Context(), 1, func(int, int64) {}) })
		}
		both.Wait()
		if w.nodes[2].answers() {
			t.Errorf("it answers reads, with %q and %q", w.nodes[2].get(names[0]), w.nodes[2].get(names[1]))
		}
	})
}

// The keys of a small partition are in ranges of one or two leaves, with empty leaves between. They
// are still copied in pages, not in one request for each range.
func TestEnterFewKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, p, a, b, out := outsider(t)
		names := w.names(p, 3000)
		for _, name := range names {
			w.set(name, "v", a, b)
		}
		for _, name := range names[:3] { // written to both while the copy is made
			w.set(name, "newer", a, b, out)
		}
		var mu sync.Mutex
		asked := map[byte]int{}
		w.meet = func(_, _ *node, op byte) {
			mu.Lock()
			asked[op]++
			mu.Unlock()
		}
		keys, err := w.enter(p, out, 1, a)
		if err != nil || keys != len(names)-3 {
			t.Fatal(keys, err)
		}
		w.same(names, a, out)
		if asked[opPull] > 4+3 || asked[opList]+asked[opFetch] > 3 {
			t.Errorf("requests by kind: %v", asked)
		}
	})
}

// A partition of several pages is copied completely while there are clients, too.
// An error between two pages is reported.
func TestPageSize(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, clients := range []bool{false, true} {
			w, p, a, b, out := outsider(t)
			w.clients.Store(clients)
			names := w.names(p, 500)
			for _, name := range names {
				w.set(name, strings.Repeat("v", 2000), a, b)
			}
			var pages atomic.Int64
			w.meet = func(_, to *node, op byte) {
				if op == opPull && pages.Add(1) == 2 {
					time.Sleep(time.Second) // the first page may be of another stream, and still on its way
					to.down.Store(true)
				}
			}
			if keys, err := w.enter(p, out, 1, a); err == nil || keys == 0 || keys >= len(names) {
				t.Fatalf("%d keys with a source that went away: %v", keys, err)
			}
			w.nodes[a].down.Store(false)
			pages.Store(2)
			if _, err := w.enter(p, out, 1, a); err != nil {
				t.Fatal(err)
			}
			w.same(names, a, out)
			if least := 2 + 1000*1000/pageBytes; int(pages.Load()) > least+3 {
				t.Errorf("%d pages, want %d", pages.Load(), least)
			}
		}
	})
}

// An old disk has a hint of a deleted key. It arrives at a copy that is being filled, after the
// page that would contain the key, and before the copy has the horizon of its sources.
func TestOldHintDuringFill(t *testing.T) {
	for name, take := range map[string]func(w *world, p ring.Partition, at int, from []int){
		"filled": func(w *world, _ ring.Partition, at int, _ []int) {
			w.nodes[at].keeper.Start()
			time.Sleep(time.Minute)
		},
		"enters": func(w *world, p ring.Partition, at int, from []int) {
			if _, err := w.enter(p, at, len(from), from...); err != nil {
				w.t.Fatal(err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, p, a, b, out := outsider(t)
				at, sources := out, []int{a, b}
				if name == "filled" {
					w, at, sources = newWorld(t, 3), 2, []int{0, 1}
				}
				holders := append([]int{at}, sources...)
				names := w.names(p, 40)
				for _, name := range names {
					w.set(name, "v", holders...)
				}
				gone := names[0]
				old := w.nodes[at].engine.at(gone)
				w.del(gone, sources...)
				if name == "filled" {
					w.bring(gone, w.nodes[0].engine.at(gone), at)
					w.nodes[at].keeper.Start()
				}
				for _, i := range sources {
					w.nodes[i].keeper.Start()
				}
				time.Sleep(5 * time.Hour)
				if w.nodes[sources[0]].engine.at(gone) != nil {
					t.Fatal("the tombstone is there")
				}
				n := w.nodes[at]
				n.close()
				n.engine = newEngine()
				n.open(name == "filled")
				var hinted atomic.Bool
				w.meet = func(from, to *node, _ byte) {
					taken := n.engine.at(names[1]) != nil
					if from == n && to == w.nodes[sources[1]] && taken && hinted.CompareAndSwap(false, true) {
						w.hint(gone, old, at)
					}
				}
				take(w, p, at, sources)
				if !hinted.Load() {
					t.Fatal("no hint came")
				}
				w.same(names, sources[0], at)
				for i, n := range w.nodes {
					if got := n.get(gone); got != "-" {
						t.Errorf("it is back at node %d: %s", i, got)
					}
				}
			})
		})
	}
}

func TestMovedKeysDoNotCountAsDifferences(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, p, a, b, out := outsider(t)
		for _, name := range w.names(p, 20) {
			w.set(name, "v", a, b)
		}
		keys, err := w.enter(p, out, 1, a)
		if differing := w.nodes[out].keeper.Metrics.Differing.Load(); err != nil || keys != 20 || differing != 0 {
			t.Errorf("%d keys moved, %d differed: %v", keys, differing, err)
		}
	})
}
