package merkle

import (
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/ring"
	"kvstore/tests/need"
)

// pause restarts a node without its background goroutines.
func (n *node) pause() {
	disk := n.engine.image()
	n.begin(&disk)
}

// uncover makes damage cost a copy the whole partition of "gone", and starts to fill the copy. So
// the values of an old disk below the lost records are uncovered.
func (n *node) uncover(old image) {
	p := n.w.ring.PartitionOf(ring.TokenOf(0, []byte("gone")))
	n.engine.left = old.records
	n.engine.lose(p)
	l := testLeaves(p)
	store := side{n.replica, n.engine}
	if err := errors.Join(n.keeper.startFill(p, 0), n.keeper.clearLost([]span{l.tokens()}), store.Rebuild(n.w.t.Context(), l.lo, l.hi)); err != nil {
		n.w.t.Error(err)
	}
}

// During a round, a compared copy gets a deleted key back. The round does not treat that as a
// difference, whatever the other node learns meanwhile outside of the round.
func TestRoundRefusesNewEditionOfPeer(t *testing.T) {
	need.Long(t)
	for name, fault := range map[string]func(w *world, n *node, old image){
		"damaged": func(w *world, n *node, old image) {
			n.uncover(old)
			if err := w.nodes[0].keeper.NewIntroduction(n.id).Run(w.t.Context()); err != nil {
				w.t.Error(err)
			}
		},
		"an old disk": func(_ *world, n *node, old image) { n.begin(&old) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, p, old := buried(t, 3)
				w.nodes[2].pause()
				w.set(w.names(p, 1)[0], "differs", 2)
				var once sync.Once
				w.meet = func(from, to *node, op byte) {
					if from == w.nodes[0] && to == w.nodes[2] && op == opSums {
						once.Do(func() { fault(w, to, old) })
					}
				}
				w.round(0)
				if got := w.nodes[2].get("gone"); got != "v" {
					t.Errorf("what was below is %s", got)
				}
				if got := w.nodes[0].get("gone"); got != "-" {
					t.Errorf("what was deleted is %s", got)
				}
				w.nodes[2].keeper.Start()
				time.Sleep(3 * time.Hour)
				w.checkNothingRestored()
			})
		})
	}
}

// Damage costs the initiator of a round a tombstone. The round sends no other replica the uncovered
// value.
func TestRoundSendsNothingAfterLocalDamage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, p, old := buried(t, 3)
		first := w.nodes[0]
		first.pause()
		w.set(w.names(p, 1)[0], "differs", 2)
		var once sync.Once
		w.meet = func(from, _ *node, op byte) {
			if from == first && op == opSums {
				once.Do(func() { first.uncover(old) })
			}
		}
		w.round(0)
		for i, n := range w.nodes[1:] {
			if got := n.get("gone"); got != "-" {
				t.Errorf("what was deleted is %s at node %d", got, i+1)
			}
		}
		first.keeper.Start()
		time.Sleep(3 * time.Hour)
		w.checkNothingRestored()
	})
}

// After its comparison, a replica loses the end of its log, and with it a tombstone from the round.
// It does not agree that it has the data of all replicas.
func TestAgreeAfterRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3)
		w.set("stays", "v", 0, 1, 2)
		w.set("gone", "v", 0, 1, 2)
		w.del("gone", 0, 1)
		before := w.nodes[2].engine.image()
		time.Sleep(2 * time.Hour)
		var once sync.Once
		w.meet = func(_, to *node, op byte) {
			if to == w.nodes[2] && op == opAgree {
				once.Do(func() { to.begin(&before) })
			}
		}
		if tally := w.round(0); tally.Complete {
			t.Error("the round is complete")
		}
		w.start()
		time.Sleep(5 * time.Hour)
		w.checkNothingRestored()
	})
}

// The fill of a copy begins while an earlier change of its marks is being stored. The later marks
// must be on disk in the end. Otherwise the node would trust the copy after a restart.
func TestMarksOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3)
		k := w.nodes[0].keeper
		var refilled sync.WaitGroup
		w.nodes[0].engine.saving = func() {
			refilled.Go(func() {
				if err := k.startFill(0, 0); err != nil {
					t.Error(err)
				}
			})
			synctest.Wait()
		}
		if err := k.Forget(0); err != nil {
			t.Fatal(err)
		}
		refilled.Wait()
		var p partition
		if err := p.setMarks(w.nodes[0].engine.image().marks[0]); err != nil {
			t.Fatal(err)
		}
		if !p.filling {
			t.Error("the disk says that the copy is whole")
		}
	})
}
