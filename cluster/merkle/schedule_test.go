package merkle

import (
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/ring"
	"kvstore/storage/jobs"
)

// A requested round may be unable to begin, because the copy is being filled or no holder is
// reachable. It is checked now and then, not all the time.
func TestBlockedRoundIsCheap(t *testing.T) {
	for name, hinder := range map[string]func(w *world) *node{
		"filled": func(w *world) *node {
			w.nodes[0].begin(nil)
			return w.nodes[0]
		},
		"no holder reachable": func(w *world) *node {
			for i, n := range w.nodes {
				if !w.ring.Holds(0, n.id) {
					return w.nodes[i]
				}
			}
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorldOf(t, 3, 2)
				n := hinder(w)
				for _, other := range w.nodes {
					other.down.Store(other != n)
				}
				n.keeper.Start()
				for _, p := range all() {
					n.keeper.Mark(p)
				}
				n.ringReads.Store(0)
				time.Sleep(10 * time.Second)
				if looks := n.ringReads.Load(); looks > 1000 {
					t.Errorf("%d looks at the ring in ten seconds", looks)
				}
			})
		})
	}
}

func TestRoundsThatKeepFailingAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, board := newWorld(t, 3), new(jobs.Board)
		w.set("key", "v", 0, 1, 2)
		replicas := w.ring.Replicas(w.ring.PartitionOf(ring.TokenOf(0, []byte("key"))))
		first, last := w.nodes[replicas[0]-1], w.nodes[replicas[2]-1]
		first.keeper.o.Jobs = board
		first.keeper.Start()
		for _, state := range []string{"down", "full", "sound"} {
			last.down.Store(state == "down")
			last.engine.full.Store(state == "full")
			if time.Sleep(2 * time.Hour); len(board.Failing()) > 0 != (state == "full") {
				t.Errorf("beside a node that is %s, these jobs fail: %v", state, board.Failing())
			}
		}
	})
}

// A start wakes the fills several times at once. The partition may have no quorum until their next attempt.
func TestWakingAFillDoesNotPostponeIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newWorld(t, 3).nodes[0]
		n.begin(nil)
		n.down.Store(true)
		n.keeper.Start()
		for range 6 {
			n.keeper.Damaged()
			synctest.Wait()
		}
		n.down.Store(false)
		if time.Sleep(fillSeldom / 2); !n.answers() {
			t.Error("the copy is not filled")
		}
	})
}

func TestALossInAllCopiesIsReportedWithItsRemedy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, board := newWorld(t, 3), new(jobs.Board)
		w.nodes[0].keeper.o.Jobs = board
		for _, n := range w.nodes {
			n.engine.lose(0)
		}
		w.start()
		time.Sleep(2 * jobs.Patience)
		if f := board.Failing(); len(f) != 1 || f[0].Err != errLostInAllCopies {
			t.Errorf("these jobs fail: %v", f)
		}
	})
}
