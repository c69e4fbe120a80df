package merkle

import (
	"testing"
	"testing/synctest"
	"time"
)

// After a restore, all replicas of a key were started empty. They must not say that the key is missing. They wait
// for a replica with the backup, or for the operator's decision to go on without it.
func TestUnrestoredCopiesDoNotAnswer(t *testing.T) {
	for name, c := range map[string]struct {
		end  func(w *world, backup *image)
		want string
	}{
		"a late restore": {func(w *world, backup *image) {
			n := w.nodes[0]
			n.unrestored.Store(false)
			n.begin(backup)
			n.keeper.Start()
		}, "v"},
		"a repair that forgets": {func(w *world, _ *image) {
			if _, err := w.nodes[0].keeper.Repair(0, partitions-1, true); err != nil {
				w.t.Fatal(err)
			}
		}, "-"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, 3)
				w.set("key", "v", 0, 1, 2)
				backup := w.nodes[0].engine.image()
				for _, n := range w.nodes {
					n.unrestored.Store(true)
					n.begin(nil)
				}
				w.start()
				time.Sleep(time.Minute)
				for i, n := range w.nodes {
					if waiting := n.keeper.Unrestored(); n.answers() || waiting != partitions {
						t.Errorf("node %d: answers %v, and %d partitions wait", i, n.answers(), waiting)
					}
				}
				c.end(w, &backup)
				time.Sleep(time.Minute)
				for i, n := range w.nodes {
					if waiting := n.keeper.Unrestored(); !n.answers() || n.get("key") != c.want || waiting != 0 {
						t.Errorf("at the end, node %d: %s, answers %v, and %d partitions wait", i, n.get("key"), n.answers(), waiting)
					}
				}
			})
		})
	}
}
