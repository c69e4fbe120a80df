package merkle

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/tests/need"
)

// newWorldWith returns three nodes that have some keys of one partition, the keys, and a disk with
// them.
func newWorldWith(t *testing.T, keys int) (w *world, names []string, old image) {
	w = newWorld(t, 3)
	names = w.names(0, keys)
	for _, name := range names {
		w.set(name, "v", 0, 1, 2)
	}
	return w, names, w.nodes[0].engine.image()
}

// Damage costs every copy records, each in another place, including a tombstone. Each copy restores
// its losses from copies that still have them, and the uncovered value is removed.
func TestAllCopiesDamagedInDifferentPlaces(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, names, old := newWorldWith(t, 6)
		for _, name := range names[:3] {
			w.del(name, 0, 1, 2)
		}
		for _, name := range names[3:] {
			w.set(name, "new", 0, 1, 2)
		}
		w.start()
		time.Sleep(5 * time.Hour)
		if w.nodes[0].engine.at(names[0]) != nil {
			t.Fatal("the tombstone is there")
		}
		for i, n := range w.nodes {
			n.engine.loseKey(names[i], old)
			n.engine.loseKey(names[3+i], old)
		}
		for _, n := range w.nodes {
			n.keeper.Damaged()
		}
		time.Sleep(3 * time.Hour)
		w.checkEqual()
		for i, n := range w.nodes {
			for j, name := range names {
				want := "-"
				if j >= 3 {
					want = "new"
				}
				if got := n.get(name); got != want || !n.answers() || n.engine.damaged() {
					t.Errorf("node %d: %s is %s, want %s; answers %v, damaged %v", i, name, got, want, n.answers(), n.engine.damaged())
				}
			}
		}
	})
}

// The other copies are found to be damaged right after the first one has restored its losses from
// one of them.
func TestSourcesDamagedDuringFill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, names, old := newWorldWith(t, 3)
		for _, name := range names {
			w.del(name, 0, 1, 2)
		}
		damage := func(i int) {
			n := w.nodes[i]
			n.engine.loseKey(names[i], old)
			n.keeper.Damaged()
		}
		var first atomic.Bool
		w.meet = func(from, _ *node, op byte) {
			if from == w.nodes[0] && op == opSums && !from.engine.damaged() && first.CompareAndSwap(true, false) {
				damage(1)
				damage(2)
			}
		}
		w.start()
		time.Sleep(5 * time.Hour)
		damage(0)
		first.Store(true)
		time.Sleep(3 * time.Hour)
		for i, n := range w.nodes {
			for _, name := range names {
				if got := n.get(name); got != "-" || !n.answers() {
					t.Errorf("at node %d %s, which was deleted, is %s, answers %v", i, name, got, n.answers())
				}
			}
		}
	})
}

// All copies are being filled. One has an old disk, and after a restart does not know that any
// more; the others are damaged. Keys that the old one lacks are not treated as deleted.
func TestOldCopyIsNotSound(t *testing.T) {
	need.Long(t)
	need.NoRace(t)
	for range 30 { // the first source is random
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 3)
			a := w.nodes[0]
			var rest []*node // in the order in which a requests their states
			for _, id := range w.ring.Replicas(0) {
				if id != a.id {
					rest = append(rest, w.nodes[id-1])
				}
			}
			b, c := rest[0], rest[1]
			x, y := w.names(0, 2)[0], w.names(0, 2)[1]
			w.set(y, "v", 0, 1, 2)
			time.Sleep(2 * time.Hour)
			w.round(0)
			old := b.engine.image()
			w.set(x, "acknowledged", 0, 1, 2)
			time.Sleep(2 * time.Hour)
			w.meet = func(_, to *node, op byte) {
				if op == opCollect {
					to.away(true)
				}
			}
			w.round(int(b.id) - 1) // all agree, and only b learns that all have
			w.meet = nil
			c.away(false)
			if err := c.keeper.NewIntroduction(b.id).Run(t.Context()); err != nil {
				t.Fatal(err)
			}
			b.begin(&old)
			if err := c.keeper.NewIntroduction(b.id).Run(t.Context()); err != nil || !b.keeper.partitionState(0).filling {
				t.Fatal("the old copy is trusted", err)
			}
			a.away(false)
			again := func(n *node) {
				image := n.engine.image()
				n.begin(&image)
			}
			again(b)
			_ = a.keeper.startFill(0, 0)
			_ = c.keeper.startFill(0, 0)
			again(a)
			a.engine.loseKey(x, image{})
			c.engine.loseKey(y, image{})
			_ = a.keeper.fill(t.Context(), 0)
			_ = c.keeper.fill(t.Context(), 0)
			w.start()
			time.Sleep(3 * time.Hour)
			if got := c.get(x); got != "acknowledged" {
				t.Errorf("what was written is %s", got)
			}
		})
	}
}
