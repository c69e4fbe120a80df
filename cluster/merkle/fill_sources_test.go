package merkle

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

// away makes a node unreachable or reachable.
func (n *node) away(gone bool) { n.down.Store(gone) }

// A copy that was made clean by an old one, which no node could identify as old, is only clean up
// to that one's horizon. A node that knows a higher horizon does not copy from it.
func TestCleanUpToSource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, p, old := buried(t, 4)
		whole, unaware, behind, n := w.nodes[0], w.nodes[1], w.nodes[2], w.nodes[3]
		unaware.begin(&old)
		behind.begin(&old)
		unaware.away(true)
		if err := behind.keeper.NewIntroduction(whole.id).Run(t.Context()); err != nil {
			t.Fatal(err)
		}
		unaware.away(false)
		whole.away(true)
		behind.away(true)
		n.begin(nil)
		if err := n.keeper.fill(t.Context(), p); err == nil || n.get("gone") != "v" {
			t.Fatalf("%v, what was deleted is %s", err, n.get("gone"))
		}
		whole.away(false)
		behind.away(false)
		_ = behind.keeper.fill(t.Context(), p)
		if got := behind.get("gone"); got != "-" {
			t.Errorf("what was deleted is %s", got)
		}
	})
}

// Three of four replicas acknowledge a write, and two of these lose it. Neither is filled before it
// has copied from the third, because the other one is being filled itself and does not count.
func TestFillingCopyDoesNotCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 4)
		w.set("key", "v", 1, 2, 3)
		has, lost := w.nodes[1], w.nodes[2:]
		has.away(true)
		for _, n := range lost {
			n.begin(nil)
		}
		w.start()
		time.Sleep(time.Minute)
		for i, n := range lost {
			if n.answers() && n.get("key") != "v" {
				t.Errorf("node %d answers reads with %s", i+2, n.get("key"))
			}
		}
		has.away(false)
		time.Sleep(time.Minute)
		for i, n := range lost {
			if !n.answers() || n.get("key") != "v" {
				t.Errorf("node %d: %s, answers %v", i+2, n.get("key"), n.answers())
			}
		}
	})
}

// A damaged copy answers what it still can while there are too few sources for its fill. Copies
// that are being filled themselves, or are damaged too, are no sources.
func TestDamagedCopyAnswers(t *testing.T) {
	for name, others := range map[string]func(n *node, p ring.Partition){
		"others are filled":  func(n *node, _ ring.Partition) { n.begin(nil) },
		"others are damaged": func(n *node, p ring.Partition) { n.engine.lose(p) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, 4)
				w.set("key", "v", 0, 1, 2, 3)
				p := w.ring.PartitionOf(ring.TokenOf(0, []byte("key")))
				whole, damaged := w.nodes[0], w.nodes[3]
				whole.away(true)
				others(w.nodes[2], p)
				damaged.engine.lose(p)
				w.start()
				time.Sleep(time.Minute)
				if !damaged.answers() || name == "others are damaged" && !w.nodes[2].answers() {
					t.Error("a damaged copy answers nothing")
				}
				whole.away(false)
				time.Sleep(time.Minute)
				for i, n := range w.nodes {
					if !n.answers() || n.engine.damaged() || n.get("key") != "v" {
						t.Errorf("node %d: %s, answers %v, damaged %v", i, n.get("key"), n.answers(), n.engine.damaged())
					}
				}
			})
		})
	}
}

// A copy has lost data that it had confirmed. After a fill from old copies, its earlier agreed
// horizon does not count.
func TestAgreedHorizonAfterFill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, p, old := buried(t, 4)
		whole, damaged := w.nodes[0], w.nodes[2]
		for _, n := range []*node{w.nodes[1], w.nodes[3]} {
			n.begin(&old)
		}
		for q := range damaged.engine.marks { // it has not learned that all had agreed
			damaged.engine.marks[q] = slices.Concat(damaged.engine.marks[q][:8], make([]byte, 8), damaged.engine.marks[q][16:])
		}
		damaged.pause()
		if s := damaged.keeper.partitionState(p); s.agreed == 0 || s.collected != hlc.Timestamp(0) {
			t.Fatalf("%+v", s)
		}
		whole.away(true)
		damaged.engine.left = old.records
		damaged.engine.lose(p)
		for _, n := range w.nodes[1:] {
			n.keeper.Start()
		}
		time.Sleep(time.Minute)
		if damaged.engine.damaged() || damaged.get("gone") != "v" {
			t.Fatalf("what was deleted is %s", damaged.get("gone"))
		}
		whole.away(false)
		for _, n := range w.nodes[1:] {
			if err := n.keeper.NewIntroduction(whole.id).Run(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(3 * time.Hour)
		w.checkEqual()
		w.checkNothingRestored()
	})
}

// While the sums of a source are being recomputed, the fill waits.
func TestFillWaitsForExactSums(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3)
		w.set("key", "v", 0, 1, 2)
		token := ring.TokenOf(0, []byte("key"))
		for _, n := range w.nodes[:2] {
			n.engine.sums[leafOf(token)] = 0
			n.engine.inexact[leafOf(token)] = true
			n.engine.reblock()
		}
		n := w.nodes[2]
		n.begin(nil)
		_ = n.keeper.fill(t.Context(), w.ring.PartitionOf(token))
		if n.answers() && n.get("key") != "v" {
			t.Errorf("it answers reads with %s", n.get("key"))
		}
		w.start()
		time.Sleep(time.Minute)
		if !n.answers() || n.get("key") != "v" {
			t.Errorf("%s, answers %v", n.get("key"), n.answers())
		}
	})
}

// Damage costs two of three copies the same records. The third has them, and neither of the two
// waits for the other.
func TestTwoDamagedCopies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3)
		w.set("key", "v", 0, 1, 2)
		for _, n := range w.nodes[:2] {
			n.engine.lose(w.ring.PartitionOf(ring.TokenOf(0, []byte("key"))))
		}
		w.start()
		time.Sleep(time.Minute)
		for i, n := range w.nodes {
			if !n.answers() || n.engine.damaged() || n.get("key") != "v" {
				t.Errorf("node %d: %s, answers %v, damaged %v", i, n.get("key"), n.answers(), n.engine.damaged())
			}
		}
	})
}

// A copy with an old disk gets a write beside a value that the others have deleted and collected.
// The source of its fill has missed that write, and gets it without the old value.
func TestOldSiblingIsNotSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, p, old := buried(t, 3)
		source, other, n := w.nodes[0], w.nodes[1], w.nodes[2]
		n.pause()
		n.begin(&old)
		w.set("gone", "new", 1)
		w.bring("gone", other.engine.at("gone"), 2)
		if got := n.siblings("gone"); got != 2 {
			t.Fatalf("%d siblings", got)
		}
		other.away(true)
		if err := n.keeper.NewIntroduction(source.id).Run(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := n.keeper.fill(t.Context(), p); err == nil {
			t.Fatal("one source is enough")
		}
		for _, n := range []*node{source, n} {
			if got := n.siblings("gone"); got != 1 || n.get("gone") != "new" {
				t.Errorf("node %d has %d siblings, and shows %s", n.id, got, n.get("gone"))
			}
		}
	})
}

// siblings returns the number of siblings of a key at a node.
func (n *node) siblings(name string) int {
	var o vclock.Object
	if err := o.Decode(n.engine.at(name)); err != nil {
		n.w.t.Error(err)
	}
	return len(o.Siblings)
}
