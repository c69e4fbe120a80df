package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"kvstore/cluster/rpc"
)

// runUnformed runs a scene on machines that have not been started.
func runUnformed(t *testing.T, c Config, act func(s *scene)) {
	t.Helper()
	c.Ops = 0
	var r *Result
	inBubble(t, c, func(t *testing.T, c Config) {
		s := &scene{newWorld(c), t}
		act(s)
		s.close()
		r = s.result(nil)
	})
	report(t, r)
}

// TestFormingUnderFaults starts machines under faults. In the end all of them must be in one ring.
func TestFormingUnderFaults(t *testing.T) {
	for seed := *fromSeed; seed < *fromSeed+uint64(*seeds)/4+1; seed++ {
		c := profileConfig(t, "storm", seed)
		c.Machines, c.Members, c.Skew = 2+int(seed%5), 0, 0
		c.Faults = []Fault{Kill, Kill, KillMidTurn, Restart, Cut, Cut, Split, OneWay, Isolate}
		c.FaultEvery, c.FaultFor = 80*time.Millisecond, 300*time.Millisecond
		c.MaxDown = c.Machines
		r := rand.New(rand.NewPCG(c.Seed, 5))
		c.Plan.Strikes = nil
		c.Plan.drawStrikes(&c, r, 0, 3*time.Second)
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			runUnformed(t, c, func(s *scene) {
				for _, m := range s.machines {
					m.start()
				}
				for _, strike := range c.Plan.Strikes {
					s.loop.after(strike.At, func() { s.strike(strike) })
				}
				s.runFor(3 * time.Second)
				if !s.endFaults() {
					return
				}
				first := s.machines[0].up().Ring()
				for _, m := range s.machines[1:] {
					if r := m.up().Ring(); r.Hash() != first.Hash() || r.ClusterID != first.ClusterID {
						s.fail("available", "%s has another ring than n0", m.name())
					}
				}
				// No node may refuse writes forever. A write while the ring is unsettled may still
				// have an unknown outcome.
				for i := range s.machines {
					if o := s.do(i, quorums, "set", "k"); o.Outcome == Refused {
						t.Errorf("%v", o)
					}
				}
			})
		})
	}
}

func TestConcurrentJoins(t *testing.T) {
	c := FromSeed(8)
	c.Machines = 12
	runUnformed(t, c, func(s *scene) {
		began := time.Now()
		if s.awaitFormed() {
			t.Logf("12 machines are a ring after %v", time.Since(began))
		}
	})
}

// A node that has a ring takes commands, so it has to know by then that its cluster has no old members.
func TestNewNodeAllowsAllCommandsWithItsFirstRing(t *testing.T) {
	c := FromSeed(*fromSeed)
	c.Machines, c.Members, c.Earlier = 5, 0, nil
	runUnformed(t, c, func(s *scene) {
		for _, m := range s.machines {
			m.start()
		}
		s.await(time.Minute, "all to have a ring", func() bool {
			for _, m := range s.machines {
				if node := m.up(); node != nil && !node.AllowsProtocol(rpc.Newest) {
					s.fail("available", "%s has a ring, and refuses the commands of this release", m.name())
				}
			}
			return !slices.ContainsFunc(s.machines, func(m *machine) bool { return m.up() == nil })
		})
		s.awaitWhole("to form")
	})
}

func TestJoinMovesPartitionsWithData(t *testing.T) {
	c := FromSeed(8)
	c.Machines = 3
	runUnformed(t, c, func(s *scene) {
		for _, m := range s.machines[:2] {
			m.start()
		}
		s.await(time.Minute, "two to be a ring", func() bool {
			node := s.machines[0].up()
			return node != nil && len(node.Ring().Members) == 2 && s.connected(0, 1)
		})
		s.runFor(introduction)
		s.set(0, ones, Acknowledged)
		s.machines[2].start()
		s.await(time.Minute, "the partitions to move", func() bool {
			for _, m := range s.machines {
				node := m.up()
				if node == nil || node.Ring() == nil {
					return false
				}
				if r := node.Ring(); len(r.Members) != 3 || len(r.Transfers) > 0 || r.EffectiveN() != 3 {
					return false
				}
			}
			return true
		})
		s.runFor(introduction)
		s.set(2, quorums, Acknowledged)
		s.machines[1].kill()
		s.machines[1].start()
		s.await(time.Minute, "the machine to return", func() bool { return s.connected(1, 2) })
		s.runFor(introduction)
		s.set(1, quorums, Acknowledged)
	})
}

// TestJoinRetriesRestartedSeed starts a machine whose only seed node answers while it stops. The
// seed node then returns and knows no other node.
func TestJoinRetriesRestartedSeed(t *testing.T) {
	for _, after := range []time.Duration{0, time.Millisecond, 100 * time.Millisecond, 400 * time.Millisecond} {
		t.Run(after.String(), func(t *testing.T) {
			c := FromSeed(8)
			c.Machines = 2
			runUnformed(t, c, func(s *scene) {
				s.machines[0].start()
				s.await(time.Minute, "the first to found", func() bool { return s.machines[0].up() != nil })
				s.machines[0].stop(func() { s.loop.after(time.Second, s.machines[0].start) })
				s.runFor(after)
				s.machines[1].start()
				s.await(time.Minute, "both to be a ring", s.whole)
			})
		})
	}
}
