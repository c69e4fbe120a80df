package merkle

import (
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/tests/need"
)

// buried returns a world in which all nodes have collected the tombstone of the key "gone" and have
// the key "stays". It also returns the partition of "gone", and a disk from before the deletion.
func buried(t *testing.T, n int) (w *world, p ring.Partition, old image) {
	w = newWorld(t, n)
	everyone := []int{0, 1, 2, 3}[:n]
	w.set("stays", "v", everyone...)
	w.set("gone", "v", everyone...)
	old = w.nodes[1].engine.image()
	w.del("gone", everyone...)
	w.start()
	time.Sleep(5 * time.Hour)
	if w.nodes[0].engine.at("gone") != nil {
		t.Fatal("the tombstone is there")
	}
	return w, w.ring.PartitionOf(ring.TokenOf(0, []byte("gone"))), old
}

// begin restarts a node with an old disk, or with an empty one if old is nil. Others cannot reach it meanwhile.
func (n *node) begin(old *image) {
	wasDown := n.down.Swap(true)
	defer n.down.Store(wasDown)
	n.close()
	n.engine = newEngine()
	if old != nil {
		n.engine.restore(*old)
	}
	n.open(old == nil)
}

// checkNothingRestored checks that the deleted value is on no node, and that all nodes have the
// other key and answer.
func (w *world) checkNothingRestored() {
	w.t.Helper()
	for i, n := range w.nodes {
		if got := n.get("gone"); got != "-" || !n.answers() || n.get("stays") != "v" {
			w.t.Errorf("node %d: what was deleted is %s, what was not %s, answers %v", i, got, n.get("stays"), n.answers())
		}
	}
}

// Only old copies are reachable, and a whole one is down. A copy that is emptied, or that loses
// data it had copied from the whole one, waits. Otherwise it would restore deleted values and miss
// later writes.
func TestFillWaitsForWholeCopy(t *testing.T) {
	need.Long(t)
	for _, damage := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w, p, old := buried(t, 4)
			whole, behind, n := w.nodes[0], w.nodes[1:3], w.nodes[3]
			for _, b := range behind {
				b.begin(&old)
			}
			n.begin(nil)
			if damage {
				n.keeper.Start()
				time.Sleep(30 * time.Second) // it waits for another clean copy
				if n.keeper.partitionState(p).clean == 0 || n.answers() {
					t.Fatalf("%+v", n.keeper.partitionState(p))
				}
				n.engine.lose(p)
			}
			for _, b := range behind {
				if err := b.keeper.NewIntroduction(whole.id).Run(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
			whole.down.Store(true)
			if !damage {
				n.keeper.Start()
			}
			time.Sleep(30 * time.Second)
			if got := n.get("gone"); got == "v" || n.answers() {
				t.Errorf("damage %v: what was deleted is %s, answers %v", damage, got, n.answers())
			}
			whole.down.Store(false)
			for _, b := range behind {
				b.keeper.Start()
			}
			time.Sleep(3 * time.Hour)
			w.checkEqual()
			w.checkNothingRestored()
		})
	}
}

// Damage costs a copy a tombstone. The uncovered data has the same sums as an old disk. While there
// are too few others to fill it, it fills no other copy.
func TestDamagedCopyIsNoSource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, p, old := buried(t, 4)
		damaged, n, away := w.nodes[0], w.nodes[1], w.nodes[2:]
		for _, a := range away {
			a.down.Store(true)
		}
		damaged.engine.left = old.records
		damaged.engine.lose(p)
		damaged.keeper.Damaged()
		n.begin(&old)
		if err := n.keeper.NewIntroduction(damaged.id).Run(t.Context()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute) // the sums of the remaining data are recomputed
		if damaged.keeper.partitionState(p).filling || !n.keeper.partitionState(p).filling {
			t.Fatalf("%+v, %+v", damaged.keeper.partitionState(p), n.keeper.partitionState(p))
		}
		n.keeper.Start()
		time.Sleep(time.Minute)
		if at := n.keeper.partitionState(p); at.clean != 0 {
			t.Errorf("it counts as clean: %+v", at)
		}
		for _, a := range away {
			a.down.Store(false)
		}
		time.Sleep(3 * time.Hour)
		w.checkEqual()
		w.checkNothingRestored()
	})
}

// Damage may be found after a fill has begun, which has found nothing to copy from a source. The
// next fill restores the records, and detects that there is no whole copy.
func TestDamageDuringFill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, p, old := buried(t, 4)
		whole, n := w.nodes[0], w.nodes[3]
		for _, b := range w.nodes[1:3] {
			b.begin(&old)
		}
		n.begin(nil)
		if err := n.keeper.fill(t.Context(), p); err == nil || n.keeper.partitionState(p).clean == 0 {
			t.Fatalf("%v, %+v", err, n.keeper.partitionState(p)) // it waits for another clean copy
		}
		n.engine.mu.Lock()
		n.engine.looked = func() {
			n.engine.lose(p)
			whole.down.Store(true)
		}
		n.engine.mu.Unlock()
		for range 2 {
			if err := n.keeper.fill(t.Context(), p); err == nil || !n.engine.damaged() {
				t.Errorf("%v, damaged still %v, what was deleted is %s", err, n.engine.damaged(), n.get("gone"))
			}
		}
		whole.down.Store(false)
		for _, n := range w.nodes[1:] {
			n.keeper.Start()
		}
		time.Sleep(3 * time.Hour)
		w.checkEqual()
		w.checkNothingRestored()
	})
}

// Damage costs a copy a tombstone during a round or an Enter. Neither the initiator nor the
// entering node copies the uncovered value. It is also gone when the copy has its records back.
func TestDamageDuringRound(t *testing.T) {
	for name, take := range map[string]func(w *world, p ring.Partition){
		"round": func(w *world, p ring.Partition) { w.round(0) },
		"entering": func(w *world, p ring.Partition) {
			w.nodes[0].begin(nil)
			if _, err := w.enter(p, 0, 1, 2); err == nil {
				w.t.Error("it has entered")
			}
			w.nodes[0].keeper.Start()
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, p, old := buried(t, 3)
				damaged := w.nodes[2]
				if err := errors.Join(damaged.keeper.startFill(p, 0), w.nodes[0].keeper.NewIntroduction(damaged.id).Run(t.Context())); err != nil {
					t.Fatal(err)
				}
				time.Sleep(time.Minute) // it was told once that it is not clean, and now it is clean again
				w.set(w.names(p, 1)[0], "differs", 2)
				var found sync.Once
				ended := make(chan struct{})
				w.meet = func(from, to *node, op byte) {
					switch {
					case from == w.nodes[0] && to == damaged && op == opSums:
						found.Do(func() {
							damaged.engine.left = old.records
							damaged.engine.lose(p)
							damaged.keeper.Damaged()
							for range 10000 {
								if time.Sleep(time.Millisecond); !damaged.answers() && !damaged.engine.damaged() {
									break
								}
							}
						})
					case from == damaged && !damaged.answers() && !damaged.engine.damaged():
						<-ended // before it has compared everything
					}
				}
				take(w, p)
				if got := damaged.get("gone"); got != "-" {
					t.Errorf("what was below is %s", got)
				}
				if got := w.nodes[0].get("gone"); got != "-" {
					t.Errorf("what was deleted is %s", got)
				}
				close(ended)
				time.Sleep(3 * time.Hour)
				w.checkNothingRestored()
			})
		})
	}
}

// If a copy loses copied data before its fill has finished, it copies that again, because the
// source of the restored records may not have it.
func TestRepeatedDamage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 4)
		w.set("key", "v", 1, 2, 3)
		missed, has, emptied, n := w.nodes[0], w.nodes[1], w.nodes[2], w.nodes[3]
		emptied.begin(nil)
		n.begin(nil)
		p := w.ring.PartitionOf(ring.TokenOf(0, []byte("key")))
		fill := func(here, away *node) {
			here.down.Store(false)
			away.down.Store(true)
			if err := n.keeper.fill(t.Context(), p); err == nil || !n.keeper.partitionState(p).filling {
				t.Errorf("filled from node %v and one that is not clean", here.id)
			}
		}
		if fill(has, missed); n.get("key") != "v" {
			t.Fatal("nothing was taken over")
		}
		n.engine.lose(p)
		if fill(missed, has); n.engine.damaged() {
			t.Fatal("not restored")
		}
		has.down.Store(false)
		if err := n.keeper.fill(t.Context(), p); err != nil || n.get("key") != "v" {
			t.Errorf("%s, %v", n.get("key"), err)
		}
	})
}

// Two copies are old, but no node could tell them, when a third copies from both. If one of them or
// the third learns it at the end, the copied data does not count.
func TestSourceTurnsOutOld(t *testing.T) {
	need.Long(t)
	fill := func(w *world, p ring.Partition) error { return w.nodes[3].keeper.fill(w.t.Context(), p) }
	enter := func(w *world, p ring.Partition) error {
		_, err := w.enter(p, 3, 2, 1, 2)
		return err
	}
	for name, c := range map[string]struct {
		take func(w *world, p ring.Partition) error
		told int
	}{
		"the source of a fill": {fill, 1},
		"another, of a fill":   {fill, 2},
		"the copy itself":      {fill, 3},
		"the source, entering": {enter, 1},
		"another, entering":    {enter, 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, p, old := buried(t, 4)
				whole, told, n := w.nodes[0], w.nodes[c.told], w.nodes[3]
				whole.down.Store(true)
				w.nodes[1].begin(&old)
				w.nodes[2].begin(&old)
				n.begin(nil)
				asked, last := 0, w.nodes[min(c.told, 2)]
				w.meet = func(from, to *node, op byte) {
					if from != n || to != last || op != opStates {
						return
					}
					if asked++; asked == 2 { // everything was copied from it
						whole.down.Store(false)
						if err := told.keeper.NewIntroduction(whole.id).Run(t.Context()); err != nil {
							t.Error(err)
						}
					}
				}
				err := c.take(w, p)
				if w.meet = nil; whole.down.Load() {
					t.Fatalf("no node learned it: %v", err)
				}
				if err == nil || n.answers() {
					t.Errorf("it has ended with what an old copy had: %v, answers %v", err, n.answers())
				}
				for _, n := range w.nodes[1:] {
					n.keeper.Start()
				}
				time.Sleep(3 * time.Hour)
				w.checkNothingRestored()
			})
		})
	}
}

// A later event of a node does not claim to have seen an event that the node has lost, because
// another node may still have that one as a hint.
func TestLostEventIsNotCovered(t *testing.T) {
	for name, mend := range map[string]func(w *world, p ring.Partition) error{
		"by a copy that is filled": func(w *world, p ring.Partition) error { return w.nodes[0].keeper.fill(w.t.Context(), p) },
		"by one that enters": func(w *world, p ring.Partition) error {
			_, err := w.enter(p, 0, 1, 1)
			return err
		},
		"by one that leaves": func(w *world, p ring.Partition) error {
			return w.nodes[0].keeper.Give(w.t.Context(), p, w.nodes[1].id, nil)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, 3)
				p := w.ring.PartitionOf(ring.TokenOf(0, []byte("key")))
				if err := w.nodes[0].keeper.Appoint([]ring.Partition{p}); err != nil {
					t.Fatal(err)
				}
				made := func(value string) (o vclock.Object) {
					w.set("key", value, 0)
					if err := o.Decode(w.nodes[0].engine.at("key")); err != nil {
						t.Fatal(err)
					}
					return o
				}
				lost := made("before")
				w.nodes[0].engine.lose(p)
				if err := mend(w, p); err != nil || w.nodes[0].engine.damaged() {
					t.Fatal(err)
				}
				if later := made("after"); later.Context.Covers(lost.Siblings[0].Dot) {
					t.Errorf("%v claims to have seen %v", later, lost.Siblings[0].Dot)
				}
			})
		})
	}
}

// A copy has data from an old copy, which no node could identify as old, and could not be filled
// from that alone. The data yields to a replica with a higher collected horizon as soon as that is
// reachable.
func TestOldDataYieldsToLaterSource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, p, old := buried(t, 4)
		whole, unaware, told, n := w.nodes[0], w.nodes[1], w.nodes[2], w.nodes[3]
		unaware.begin(&old)
		told.begin(&old)
		unaware.away(true)
		if err := told.keeper.NewIntroduction(whole.id).Run(t.Context()); err != nil {
			t.Fatal(err)
		}
		unaware.away(false)
		whole.away(true)
		told.away(true)
		n.begin(nil)
		if err := n.keeper.fill(t.Context(), p); err == nil || n.get("gone") != "v" || n.answers() {
			t.Fatalf("%v, what was deleted is %s", err, n.get("gone"))
		}
		whole.away(false)
		told.away(false)
		for _, n := range w.nodes[1:] {
			n.keeper.Start()
		}
		time.Sleep(3 * time.Hour)
		w.checkEqual()
		w.checkNothingRestored()
	})
}

// A single replica continues with the data that damage has left: its rounds finish, and dead
// records in other partitions are removed.
func TestDamageOfSingleReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorldOf(t, 2, 1)
		p := ring.Partition(0)
		has := w.nodes[w.ring.Replicas(p)[0]-1]
		lost, dead := w.names(p, 1)[0], ""
		for q := p + 1; dead == ""; q++ {
			if w.ring.Holds(q, has.id) {
				dead = w.names(q, 1)[0]
			}
		}
		for _, name := range []string{lost, dead} {
			w.set(name, "v", int(has.id-1))
			w.del(name, int(has.id-1))
		}
		has.engine.left = has.engine.image().records
		has.engine.lose(p)
		w.start()
		time.Sleep(5 * time.Hour)
		if has.engine.at(dead) != nil {
			t.Error("what was deleted elsewhere is there")
		}
		if tally := has.keeper.Round(t.Context(), []ring.Partition{p}); !tally[0].Complete {
			t.Errorf("no round ends: %s", tally[0].Reason)
		}
	})
}

// Records that damage has cost all copies are an error, and the rest is served, until an operator
// decides to go on without them.
func TestLostInAllCopies(t *testing.T) {
	for _, replicas := range []int{1, 2, 3} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, replicas)
			const p = ring.Partition(0)
			l := testLeaves(p)
			names := w.names(p, 200)
			for _, name := range names {
				w.set(name, "v", []int{0, 1, 2}[:replicas]...)
			}
			w.start()
			time.Sleep(time.Minute)
			quarter := (l.hi - l.lo) / 4
			lost := leafRange{l.lo + quarter, l.lo + 2*quarter}
			synctest.Wait()             // a keeper that ran now would repair its copy from those that are still whole
			for i, n := range w.nodes { // the second quarter on every node, and another one on each
				n.engine.loseLeaves(leafRange{lost.lo - quarter*uint32(i%2), lost.hi + quarter*uint32((i+1)%2)})
			}
			for _, n := range w.nodes {
				n.keeper.Damaged()
			}
			if replicas == 1 {
				lost.hi += quarter
			}
			time.Sleep(time.Hour)
			for i, n := range w.nodes {
				if !n.answers() || !n.engine.damaged() {
					t.Fatalf("node %d of %d: answers %v, lost something %v", i, replicas, n.answers(), n.engine.damaged())
				}
			}
			if _, err := w.nodes[0].keeper.Repair(0, partitions-1, true); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Minute)
			if job := w.nodes[0].keeper.LastRepair(); job.Ended.IsZero() || !job.Complete {
				t.Errorf("%d replicas: %+v", replicas, job)
			}
			for i, n := range w.nodes {
				if !n.answers() || n.engine.damaged() {
					t.Errorf("node %d of %d: answers %v, lost something %v", i, replicas, n.answers(), n.engine.damaged())
				}
				for _, name := range names {
					want := "v"
					if leaf := leafOf(ring.TokenOf(0, []byte(name))); leaf >= lost.lo && leaf < lost.hi {
						want = "-"
					}
					if got := n.get(name); got != want {
						t.Fatalf("node %d of %d: %s is %s, want %s", i, replicas, name, got, want)
					}
				}
			}
		})
	}
}
