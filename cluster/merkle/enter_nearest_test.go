package merkle

import (
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/ring"
)

// The nearest source has agreed on a horizon, but a transfer has begun before it could collect. It still gives all
// data, and the old copy of the node that enters brings nothing back.
func TestEnterPrefersTheNearestCleanSource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, p, far, near, out := outsider(t)
		w.ring.Members[far].DC = "distant"
		names := w.names(p, 200)
		gone, values := names[0], names[1:]
		w.set(gone, "v", far, near, out)
		w.del(gone, far, near)
		for _, name := range values {
			w.set(name, "v", far, near)
		}
		time.Sleep(5 * time.Hour)
		w.meet = func(_, to *node, op byte) {
			if op == opCollect {
				to.mu.Lock()
				defer to.mu.Unlock()
				to.moving = map[ring.Partition]bool{p: true}
			}
		}
		w.nodes[far].keeper.Round(t.Context(), []ring.Partition{p})
		horizon := w.nodes[far].keeper.partitionState(p).collected
		if w.nodes[near].keeper.partitionState(p).collected >= horizon {
			t.Fatal("the nearest source has collected as far as the other")
		}
		w.meet = func(_, to *node, op byte) {
			if to == w.nodes[far] && op != opStates && w.nodes[out].engine.len() < len(values) {
				t.Errorf("the distant source gets request %d before the nearest has given its data", op)
			}
		}
		if _, err := w.enter(p, out, 2, near, far); err != nil {
			t.Fatal(err)
		}
		w.same(values, far, out)
		for _, n := range w.nodes {
			if n.get(gone) == "v" {
				t.Errorf("n%d has the deleted value", n.id)
			}
		}
		if got := w.nodes[out].keeper.partitionState(p).collected; got != horizon {
			t.Errorf("the new copy has the horizon %v, want %v", got, horizon)
		}
	})
}
