package merkle

import (
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/ring"
)

// damageScene has three replicas of one partition. The first is about to be damaged, and the second is whole.
type damageScene struct {
	*world
	damaged, whole, third *node
	hit, spared           string // keys inside and outside the damage
	old                   image  // from before the last writes of the two keys
}

const scenePartition = ring.Partition(0)

// newDamageScene returns a scene in which both keys are "old" in the image, and a horizon has passed the write of before.
func newDamageScene(t *testing.T, before func(s *damageScene)) *damageScene {
	w, names, _ := newWorldWith(t, 2)
	s := &damageScene{world: w, damaged: w.nodes[0], whole: w.nodes[1], third: w.nodes[2], hit: names[0], spared: names[1]}
	w.set(s.hit, "old", 0, 1, 2)
	s.old = s.third.engine.image()
	before(s)
	time.Sleep(2 * time.Hour)
	if tally := w.nodes[w.ring.Replicas(scenePartition)[0]-1].keeper.Round(t.Context(), []ring.Partition{scenePartition}); !tally[0].Complete {
		t.Fatal(tally[0].Reason)
	}
	return s
}

// serves fails the test unless the damaged copy answers for the spared key, and has nothing wrong for the other.
func (s *damageScene) serves(want string) {
	s.t.Helper()
	if got := s.damaged.get(s.spared); got != "v" || !s.damaged.answers() {
		s.t.Errorf("the spared key is %s, answers %v", got, s.damaged.answers())
	}
	if got := s.damaged.get(s.hit); got != want && got != errUnreadable.Error() {
		s.t.Errorf("the damaged key is %s, want %s", got, want)
	}
}

// A damaged copy serves its other keys at every step of its repair, whatever the third replica does.
func TestDamageWithdrawsNoCopy(t *testing.T) {
	nothing := func(*damageScene) {}
	damages := map[string]struct {
		before, after func(s *damageScene) // the horizon
		want          string
	}{
		"a value":                 {func(s *damageScene) { s.set(s.hit, "new", 0, 1, 2) }, nothing, "new"},
		"a collected tombstone":   {func(s *damageScene) { s.del(s.hit, 0, 1, 2) }, nothing, "-"},
		"a write of two replicas": {nothing, func(s *damageScene) { s.set(s.hit, "new", 0, 2) }, "new"},
		"a deletion of two":       {nothing, func(s *damageScene) { s.del(s.hit, 0, 2) }, "-"},
	}
	thirds := map[string]func(s *damageScene){
		"whole":    nothing,
		"dead":     nothing,
		"filling":  func(s *damageScene) { s.third.begin(nil) },
		"restored": func(s *damageScene) { s.third.begin(&s.old) },
		"joining":  func(s *damageScene) { s.third.begin(nil); _ = s.third.keeper.Appoint(all()) },
	}
	for damage, d := range damages {
		for third, prepare := range thirds {
			t.Run(damage+" beside a replica that is "+third, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					s := newDamageScene(t, d.before)
					prepare(s)
					if third == "restored" {
						_ = s.third.keeper.NewIntroduction(s.whole.id).Run(t.Context())
					}
					d.after(s)
					s.damaged.engine.loseKey(s.hit, s.old)
					s.meet = func(*node, *node, byte) { s.serves(d.want) }
					if third == "dead" {
						s.third.away(true)
						s.damaged.keeper.findLost()
						s.serves(d.want)
						s.third.away(false)
					}
					s.damaged.keeper.findLost()
					if s.serves(d.want); s.damaged.engine.damaged() {
						t.Errorf("it is still damaged: %s", s.damaged.keeper.partitionState(scenePartition).reason)
					}
					if err := s.third.keeper.fill(t.Context(), scenePartition); err != nil || s.third.get(s.hit) != d.want {
						t.Errorf("the third copy has %s: %v", s.third.get(s.hit), err)
					}
				})
			})
		}
	}
}

// A fill does not wait for the repair of a source. It takes a write that only this source has, and nothing from below
// its loss.
func TestDamagedCopyIsASourceOutsideItsLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newDamageScene(t, func(s *damageScene) { s.del(s.hit, 0, 1, 2) })
		s.set(s.spared, "new", 0, 2)
		s.third.begin(nil)
		s.damaged.engine.loseKey(s.hit, s.old)
		if err := s.damaged.keeper.makeExact(t.Context(), testLeaves(scenePartition)); err != nil {
			t.Fatal(err)
		}
		err := s.third.keeper.fill(t.Context(), scenePartition)
		if hit, spared := s.third.get(s.hit), s.third.get(s.spared); err != nil || hit != "-" || spared != "new" {
			t.Errorf("the keys are %s and %s: %v", hit, spared, err)
		}
	})
}

// Damage that outlasts a repair in place is filled only while quorums can do without the copy.
func TestFillForDamageWaitsForAnotherFill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newDamageScene(t, func(*damageScene) {})
		s.third.begin(nil)
		s.damaged.engine.loseKey(s.hit, s.old)
		k := s.damaged.keeper
		mayFill := func() bool {
			return k.mayFill(s.ring, scenePartition, k.findSources(t.Context(), s.ring, scenePartition))
		}
		if mayFill() {
			t.Error("two of three copies would answer nothing")
		}
		if err := k.makeExact(t.Context(), testLeaves(scenePartition)); err != nil {
			t.Fatal(err)
		}
		if err := s.third.keeper.fill(t.Context(), scenePartition); err != nil || !mayFill() {
			t.Errorf("it still waits: %v", err)
		}
	})
}
