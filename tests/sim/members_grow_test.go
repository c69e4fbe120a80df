package sim

import (
	"slices"
	"testing"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/tests/need"
)

// While two nodes join three that have one partition, no transaction fails, and each takes effect once.
func TestPartitionsFollowTheNodes(t *testing.T) {
	need.Long(t)
	playFailoverOf(t, 4, true, 0, func(s *failover) {
		if r := s.newest; r.Q != 8 || len(r.Members) != grownSize {
			s.fail("ring", "%d members have %d partitions", len(r.Members), r.Q)
		}
	}).report(t)
}

// An existing cluster gets a preferred primary from the setting, and loses it with the setting.
func TestExistingClusterAdoptsThePreference(t *testing.T) {
	playJournalScene(t, 1, 0, func(s *journalScene) {
		for _, want := range []int{1, 3} {
			s.World.c.Redis = want == 1
			for m := range s.machines {
				s.kill(m)
				s.start(m, (m+1)%3)
			}
			s.runFor(3 * time.Second)
			var primaries []ring.NodeID
			for p := range s.newest.InOrder() {
				primaries = append(primaries, s.newest.Replicas(p)[0])
			}
			if slices.Sort(primaries); len(primaries) != 8 || len(slices.Compact(primaries)) != want {
				s.fail("ring", "%d partitions have the primaries %v, want %d", s.newest.Q, primaries, want)
			}
		}
	}).report(t)
}

// playProfileOfThree runs a scene on three nodes with the profile redis and data. A fourth machine is out.
func playProfileOfThree(t *testing.T, removeAfter time.Duration, play func(*scene)) {
	runScene(t, func(c *Config) {
		c.Machines, c.Members, c.Redis, c.Mode, c.RemoveAfter = 4, 3, true, op.Strict, removeAfter
		c.Keys = elements("e", 8, Strictly)
	}, func(s *scene) {
		s.writeAll()
		play(s)
	})
}

// joinAsStandby starts a machine that is out, and requires that it waits beside one partition.
func (s *scene) joinAsStandby(m *machine) {
	m.join()
	hasJoined := s.await(time.Minute, "the node to be a member", func() bool { return m.up() != nil && s.newest.Member(m.id()) != nil }) && !s.failed()
	if hasJoined && (s.newest.Q != 1 || !s.newest.Member(m.id()).Standby) {
		s.fail("ring", "%s is %v, and there are %d partitions", m.name(), s.newest.Member(m.id()).State, s.newest.Q)
	}
}

func TestNodeThatComesForADeadOneDoublesNothing(t *testing.T) {
	for name, removeAfter := range map[string]time.Duration{"by an operator": 0, "automatically": 30 * time.Second} {
		t.Run(name, func(t *testing.T) {
			playProfileOfThree(t, removeAfter, func(s *scene) {
				dead, heir := s.machines[2], s.machines[3]
				dead.kill()
				dead.shouldRun, dead.lostData = false, true
				if s.joinAsStandby(heir); removeAfter == 0 {
					s.declareDead(dead, dead.nodeID, 0)
				}
				s.await(2*time.Minute, "the standby to take the place", func() bool { return s.newest.Holds(0, heir.id()) && len(s.newest.Members) == 3 })
				if !dead.out {
					dead.leaveCluster()
				}
				s.joinAsStandby(dead) // under the name of a former member
				s.operate(heir, "commit", replan(ring.Commit{}), nil)
				if s.await(time.Minute, "the addition", func() bool { return s.newest.Q == 4 }) {
					s.awaitQuiet()
					s.writeAll()
				}
			})
		})
	}
}
