package merkle

import (
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/ring"
	"kvstore/cluster/ring/ringtest"
)

// Damage costs a former replica a tombstone. It sends the replicas new data, but not the uncovered
// value, at the second attempt as at the first.
func TestGiveAfterDamage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, p, a, b, out := outsider(t)
		gone, late := w.names(p, 2)[0], w.names(p, 2)[1]
		w.set(gone, "v", a, b, out)
		old := w.nodes[out].engine.image()
		w.del(gone, a, b, out)
		w.nodes[a].keeper.Start()
		w.nodes[b].keeper.Start()
		time.Sleep(5 * time.Hour)
		if w.nodes[a].engine.at(gone) != nil {
			t.Fatal("the tombstone is there")
		}
		leaves, stood := w.nodes[out], w.nodes[a].keeper.partitionState(p)
		err := leaves.keeper.change([]ring.Partition{p}, true, func(_ int, p *partition) { p.agreed, p.collected = stood.agreed, stood.collected })
		if err != nil {
			t.Fatal(err)
		}
		w.set(late, "v", out)
		newer := leaves.engine.at(late)
		leaves.engine.left = old.records
		leaves.engine.lose(p)
		w.bring(late, newer, out)
		for range 2 {
			if err := leaves.keeper.Give(t.Context(), p, w.nodes[a].id, nil); err != nil {
				t.Fatal(err)
			}
			if w.nodes[a].get(gone) != "-" || w.nodes[a].get(late) != "v" {
				t.Errorf("what was deleted is %s, what is new %s", w.nodes[a].get(gone), w.nodes[a].get(late))
			}
		}
	})
}

// A node has an old disk, and a new write of a key that all others had deleted is beside its old
// value. It sends a replica only the new value.
func TestGiveDropsOldSiblings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, p, a, b, out := outsider(t)
		gone := w.names(p, 1)[0]
		w.set(gone, "v", a, b, out)
		old := w.nodes[out].engine.image()
		w.del(gone, a, b, out)
		w.nodes[a].keeper.Start()
		w.nodes[b].keeper.Start()
		time.Sleep(5 * time.Hour)
		left := w.nodes[out]
		left.begin(&old)
		w.set(gone, "new", b)
		w.bring(gone, w.nodes[b].engine.at(gone), out)
		if got := left.siblings(gone); got != 2 {
			t.Fatalf("%d values", got)
		}
		if err := left.keeper.Give(t.Context(), p, w.nodes[a].id, nil); err != nil {
			t.Fatal(err)
		}
		if got := w.nodes[a].siblings(gone); got != 1 || w.nodes[a].get(gone) != "new" {
			t.Errorf("the replica has %d values, the last is %s", got, w.nodes[a].get(gone))
		}
	})
}

// Every node that introduces itself reports the collected horizons, also to nodes without a copy of
// the partition.
func TestIntroduceWithoutCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, p, a, b, out := outsider(t)
		w.set(w.names(p, 1)[0], "v", a, b)
		w.nodes[a].keeper.Start()
		w.nodes[b].keeper.Start()
		time.Sleep(5 * time.Hour)
		if err := w.nodes[b].keeper.NewIntroduction(w.nodes[out].id).Run(t.Context()); err != nil {
			t.Fatal(err)
		}
		if got, want := w.nodes[out].collected[p], w.nodes[b].keeper.partitionState(p).collected; want == 0 || got != want {
			t.Errorf("it got horizon %v, want %v", got, want)
		}
	})
}

// A replica loses its data while a former one with an old disk gives to it. It accepts nothing from
// before the others' collected horizon after it has copied their data.
func TestGiveToFillingCopy(t *testing.T) {
	for name, c := range map[string]struct {
		op    byte // when this arrives at the replica for the n-th time ...
		n     int
		early bool // ... the former replica gives; else the replica loses its data, and is filled
	}{
		"when all that is old has yielded": {opStates, 2, true},
		"when records are on the way":      {opPush, 1, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, p, a, b, out := outsider(t)
				gone := w.names(p, 1)[0]
				w.set(gone, "v", a, b, out)
				w.del(gone, a, b)
				w.nodes[a].keeper.Start()
				w.nodes[b].keeper.Start()
				time.Sleep(5 * time.Hour)
				if w.nodes[a].engine.at(gone) != nil {
					t.Fatal("the tombstone is there")
				}
				late := w.names(p, 2)[1]
				w.set(late, "v", out)
				filled, leaves := w.nodes[a], w.nodes[out]
				lose := func() {
					filled.begin(nil)
					if err := filled.keeper.fill(t.Context(), p); err != nil {
						t.Error(err)
					}
				}
				give := func() error { return leaves.keeper.Give(t.Context(), p, filled.id, nil) }
				times := 0
				w.meet = func(from, to *node, op byte) {
					if op != c.op || c.early != (from == filled) || !c.early && to != filled {
						return
					}
					if times++; times != c.n {
						return
					}
					if !c.early {
						lose()
					} else if err := give(); err == nil {
						t.Error("it gives to a copy that is being filled")
					}
				}
				if c.early {
					lose()
				} else if err := give(); err == nil {
					t.Error("it goes on with a copy that is another one now")
				}
				if err := give(); err != nil {
					t.Error(err)
				}
				if filled.get(gone) != "-" || filled.get(late) != "v" {
					t.Errorf("what was deleted is %s, what is new %s", filled.get(gone), filled.get(late))
				}
			})
		})
	}
}

// A partition has been switched to another node. Then damage costs the previous node its data,
// including a tombstone. The new node does not treat the uncovered value as a write.
func TestDamageAfterSwitch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorldOf(t, 4, 3)
		r, _, err := ring.Replan(w.ring, ring.Weight{ID: 1, W: 0.25})
		if err != nil || len(r.Transfers) == 0 || r.Transfers[0].From != 1 {
			t.Fatalf("%v, %v", r.Transfers, err)
		}
		moved := r.Transfers[0]
		p := moved.Partition
		var all []int
		for i := range w.nodes {
			if w.ring.Holds(p, w.nodes[i].id) {
				all = append(all, i)
			}
		}
		gone, stays := w.names(p, 2)[0], w.names(p, 2)[1]
		w.set(gone, "v", all...)
		old := w.nodes[0].engine.image()
		w.del(gone, all...)
		w.set(stays, "v", all...)
		w.start()
		time.Sleep(5 * time.Hour)
		from, to := w.nodes[0], w.nodes[moved.To-1]
		if from.engine.at(gone) != nil {
			t.Fatal("the tombstone is there")
		}
		enter := func() error { return to.keeper.Enter(t.Context(), p, []ring.NodeID{from.id}, 1, nil) }
		for _, step := range []func(*ring.Ring, ring.NodeID, []ring.Partition) (*ring.Ring, error){ringtest.Begin, ringtest.Switch} {
			if r, err = step(r, moved.To, []ring.Partition{p}); err != nil {
				t.Fatal(err)
			}
			if w.later.Store(r); !isPartner(r, p, from.id) {
				if err := enter(); err != nil {
					t.Fatal(err)
				}
			}
		}
		for _, n := range w.nodes {
			n.mu.Lock()
			n.moving = map[ring.Partition]bool{p: true}
			n.mu.Unlock()
		}
		from.engine.left = old.records
		from.engine.lose(p)
		from.keeper.Damaged()
		for range 60 {
			if err = enter(); err == nil {
				break
			}
			time.Sleep(time.Second)
		}
		if err != nil || to.get(gone) != "-" || to.get(stays) != "v" {
			t.Errorf("%v: what was deleted is %s, what was not %s", err, to.get(gone), to.get(stays))
		}
	})
}

// A node restarts with the mark of a fill, in a partition that has moved away. That fill counts
// until the copy is dropped, as it did before the restart.
func TestFillOfAFormerReplicaCountsAfterARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, p, _, _, out := outsider(t)
		left := w.nodes[out]
		if err := left.keeper.startFill(p, 0); err != nil {
			t.Fatal(err)
		}
		disk := left.engine.image()
		left.begin(&disk)
		before := left.keeper.Metrics.Filling.Load()
		if err := left.keeper.Forget(p); err != nil {
			t.Fatal(err)
		}
		if after := left.keeper.Metrics.Filling.Load(); before != 1 || after != 0 {
			t.Errorf("%d fills before the drop, and %d after it", before, after)
		}
	})
}
