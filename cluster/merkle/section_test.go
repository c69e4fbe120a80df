package merkle

import (
	"bytes"
	"maps"
	"slices"
	"testing"
	"testing/synctest"

	"kvstore/cluster/ring"
	"kvstore/tests/need"
)

// filledWorld returns three nodes that have the same keys in partition 0, and those keys in their stored order.
func filledWorld(t *testing.T) (*world, []string) {
	w := newWorld(t, 3)
	names := w.names(0, 3000)
	slices.SortFunc(names, func(a, b string) int { return bytes.Compare(engineKey(a), engineKey(b)) })
	for _, name := range names {
		w.set(name, "v", 0, 1, 2)
	}
	return w, names
}

// A node has copied three quarters of a large partition, stops, and misses a few writes there.
func TestInterruptedFillContinues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, names := filledWorld(t)
		n, copied := w.nodes[2], 3*len(names)/4
		disk := n.engine.image()
		maps.DeleteFunc(disk.records, func(k string, _ []byte) bool { return k >= string(engineKey(names[copied])) })
		n.begin(&disk)
		for i := 0; i < copied; i += 100 {
			w.set(names[i], "later", 0, 1)
		}
		var parts []float64
		err := n.keeper.Appoint([]ring.Partition{0})
		if err == nil {
			err = n.keeper.Fill(t.Context(), 0, func(int, int64) { parts = append(parts, n.keeper.LastFill().Part()) })
		}
		if w.checkEqual(); err != nil {
			t.Fatal(err)
		}
		if keys := n.keeper.LastFill().Keys; keys > int64(len(names)/3) {
			t.Errorf("%d of %d keys are copied, of which the node lacked a quarter", keys, len(names))
		}
		if slices.Max(parts) < 0.75 {
			t.Errorf("the progress within the partition was %v", parts)
		}
	})
}

// Damage costs a copy ten records. They lie together as in a block of a large table, or far apart as in one of a small table.
func TestDamagedBlockCostsNoFullCopy(t *testing.T) {
	need.Long(t)
	for _, step := range []int{1, 5, 330} {
		synctest.Test(t, func(t *testing.T) {
			w, names := filledWorld(t)
			n := w.nodes[2]
			left := n.engine.image().records
			for i := range 10 {
				delete(left, string(engineKey(names[i*step])))
			}
			leaf := func(i int) uint32 { return leafOf(ring.TokenOf(0, []byte(names[i]))) }
			n.engine.left = left
			n.engine.loseLeaves(leafRange{leaf(0), leaf(9*step) + 1})
			for i, bound := range n.engine.lost[0] { // as short as the engine makes them
				n.engine.lost[0][i] = bytes.TrimRight(bound, "\x00")
			}
			if lost := n.keeper.lost(w.ring, 0); step == 1 && leafOf(lost[0].hi)-leafOf(lost[0].lo) > sectionLeaves {
				t.Errorf("the span %x counts as lost", lost)
			}
			n.keeper.findLost()
			if err := n.keeper.fill(t.Context(), 0); err != nil {
				t.Fatal(err)
			}
			if w.checkEqual(); n.keeper.LastFill().Keys > 10 || n.engine.damaged() {
				t.Errorf("step %d: %d keys are copied, or some are still lost", step, n.keeper.LastFill().Keys)
			}
			if step == 1 && n.engine.rebuilt > sectionLeaves {
				t.Errorf("the records of %d leaves are read", n.engine.rebuilt)
			}
		})
	}
}
