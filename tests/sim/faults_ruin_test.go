package sim

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"kvstore/tests/need"
)

// TestRuinKeepsOneWholeCopy checks that each partition keeps an undamaged copy
// although several machines are damaged.
func TestRuinKeepsOneWholeCopy(t *testing.T) {
	for _, members := range []int{0, 5} {
		runScene(t, func(c *Config) { c.Machines, c.Members, c.N = 5, members, 4; checkKept(c) }, func(s *scene) {
			for seed := range uint64(50) {
				r := &ruin{w: s.World, rand: rand.New(rand.NewPCG(seed, 0))}
				rotten, lost, whole := r.draw()
				if damaged := slices.Concat(rotten, lost); len(rotten) > 1 || len(damaged) < 3 || len(damaged)+len(whole) != 5 || !s.keepsReplicas(damaged) {
					t.Errorf("%d members: %d have damaged tables, %d lose their disks, %d are undamaged", members, len(rotten), len(lost), len(whole))
				}
			}
		})
	}
}

// TestRuinWaitsForCollection checks that a ruin strikes only after the tombstones written since its
// images were taken are collected.
func TestRuinWaitsForCollection(t *testing.T) {
	need.Long(t)
	runScene(t, func(c *Config) {
		c.Machines, c.N, c.Period, c.Delay = 4, 4, 30*time.Second, 5*time.Second
		checkKept(c)
	}, func(s *scene) {
		struck := func() bool { return slices.ContainsFunc(s.machines, func(m *machine) bool { return m.lostData }) }
		s.set(0, quorums, Acknowledged)
		s.ruin(Strike{Draw: 1, Length: time.Second})
		if s.runFor(5 * ruinInterval); struck() {
			t.Error("the fault struck before any operation ran")
		}
		s.issued++
		s.del(0, quorums)
		s.await(2*ruinWaits, "the ruin", struck)
		if !s.tombstonesCollected() {
			t.Error("the deletion is not collected")
		}
	})
}
