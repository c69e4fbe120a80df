package merkle

import (
	"fmt"
	"maps"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/ring"
	"kvstore/tests/need"
)

// A hash tag gives its leaves hundreds of keys, as on a large node. So a few changes make all sums differ.
func TestCopyCostsWhatIsMissing(t *testing.T) {
	need.Long(t)
	const keys = 5000
	name := func(i int) string { return fmt.Sprintf("{tag}%d", i) }
	middle := string(engineKey(name(0)))
	for _, c := range []struct {
		name       string
		has        func(stored string) bool // before the changes
		every      int                      // of the keys changes
		areFetched bool
	}{
		{"restored", func(string) bool { return true }, 50, true},
		{"interrupted", func(k string) bool { return k < middle }, 50, true},
		{"mostly outdated", func(string) bool { return true }, 1, false},
		{"emptied, with new writes", func(k string) bool { return strings.Contains(k, "77") }, keys, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 3)
			for i := range keys {
				w.set(name(i), "v", 0, 1, 2)
			}
			n, p := w.nodes[2], w.ring.PartitionOf(ring.TokenOf(0, []byte(name(0))))
			disk := n.engine.image()
			maps.DeleteFunc(disk.records, func(k string, _ []byte) bool { return !c.has(k) })
			n.begin(&disk)
			missing := keys - len(disk.records)
			for i := 0; i < keys; i += c.every {
				w.set(name(i), "later", 0, 1)
				missing++
			}
			fetches := countRequests(w, opFetch)
			if err := fillNow(t, n, p); err != nil {
				t.Fatal(err)
			}
			if w.checkEqual(); n.keeper.LastFill().Keys > int64(missing+missing/3) || (len(fetches) > 0) != c.areFetched {
				t.Errorf("%s: %d keys are copied for %d, with the fetches %v", c.name, n.keeper.LastFill().Keys, missing, fetches)
			}
		})
	}
}

func fillNow(t *testing.T, n *node, p ring.Partition) error {
	if err := n.keeper.Appoint([]ring.Partition{p}); err != nil {
		return err
	}
	return n.keeper.Fill(t.Context(), p, nil)
}

// countRequests counts the requests of one kind by their receiver. Each takes a second.
func countRequests(w *world, kind byte) map[ring.NodeID]int {
	var mu sync.Mutex
	counts := map[ring.NodeID]int{}
	w.meet = func(_, to *node, op byte) {
		if op == kind {
			mu.Lock()
			counts[to.id]++
			mu.Unlock()
			time.Sleep(time.Second)
		}
	}
	return counts
}

// emptiedWorld is filledWorld whose third node has lost its records.
func emptiedWorld(t *testing.T) *world {
	w, _ := filledWorld(t)
	disk := w.nodes[2].engine.image()
	clear(disk.records)
	w.nodes[2].begin(&disk)
	return w
}

func TestOnePartitionIsFilledFromAllSourcesAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := emptiedWorld(t)
		pulls, began := countRequests(w, opPull), time.Now()
		if err := fillNow(t, w.nodes[2], 0); err != nil {
			t.Fatal(err)
		}
		if w.checkEqual(); len(pulls) != 2 || time.Since(began) >= 2*time.Second {
			t.Errorf("the pulls %v took %v", pulls, time.Since(began))
		}
	})
}

func TestFirstSourceTakesOverAStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := emptiedWorld(t)
		w.meet = func(_, to *node, op byte) {
			if op == opPull && to == w.nodes[1] {
				to.down.Store(true)
			}
		}
		if err := fillNow(t, w.nodes[2], 0); err == nil {
			t.Error("the fill has ended with one of two sources")
		}
		w.checkEqual()
	})
}
