package sim

import (
	"context"
	"testing"
	"time"

	"kvstore/cluster/ring"
)

// recoverAt recovers the cluster by force from the machines that machine m reaches.
func (s *scene) recoverAt(m int) {
	s.t.Helper()
	node, done := s.machines[m].up(), false
	s.background.Go(func() {
		err := node.Members.Recover(context.Background())
		s.loop.after(0, func() {
			if done = true; err != nil {
				s.t.Errorf("recover at n%d: %v", m, err)
			}
		})
	})
	s.await(time.Minute, "the cluster to be recovered", func() bool { return done })
}

// TestOldMajorityIsFenced recovers the cluster from two of five machines. The other three are
// alive but separated, and continue on their own. When the sides reconnect, the later generation
// wins. The other nodes must end, and their writes since the separation must not survive.
func TestOldMajorityIsFenced(t *testing.T) {
	runScene(t, func(c *Config) { c.Machines, c.Members, c.N, c.MaxDown = 5, 5, 4, 3 }, func(s *scene) {
		s.set(0, sloppily, Acknowledged)
		s.await(5*time.Minute, "all to be level", func() bool { return s.inspect() && s.replicasEqual() })
		s.split(1<<0|1<<1, time.Hour)
		s.runFor(4 * time.Second)
		s.recoverAt(0)
		s.runFor(5 * time.Second)
		ours := s.set(1, quorums, Acknowledged)
		s.request(2, sloppily, "set", "k", "set", "k", "theirs")
		if text := s.request(3, sloppily, "get", "k", "get", "k").String(); text != "theirs" {
			t.Errorf("the old majority reads %q", text)
		}
		done := false
		s.operate(s.machines[2], "pause", func(r *ring.Ring) (*ring.Ring, error) { return ring.Pause(r, true) }, func(err error) {
			if done = true; err != nil {
				t.Errorf("the old majority cannot change its ring: %v", err)
			}
		})
		s.await(time.Minute, "the old majority to decide", func() bool { return done })
		s.heal()
		if s.clusterSize() != 2 || s.newest.Generation != 1 || s.newest.Paused {
			t.Errorf("%d machines are left, of %v", s.clusterSize(), s.newest)
		}
		s.get(0, quorums, ours)
		for _, m := range s.machines[2:] {
			m.join()
		}
		s.awaitWhole("to grow again")
		s.awaitQuiet()
		s.get(4, quorums, ours)
	})
}

// TestJoinWaitsForCommit checks that a joining node waits for a commit, whatever else
// operators plan.
func TestJoinWaitsForCommit(t *testing.T) {
	runScene(t, func(c *Config) {
		c.Machines, c.Members, c.AwaitCommit = 4, 3, true
		c.Keys = elements("e", 24, Strictly)
	}, func(s *scene) {
		s.writeAll()
		s.machines[3].join()
		s.awaitWhole("to have a fourth member")
		joined := func() ring.State { return s.newest.Member(s.machines[3].nodeID).State }
		for _, change := range []ringChange{ring.Abort, replan(ring.Weight{ID: s.machines[0].nodeID, W: 1.01})} {
			s.operate(s.machines[1], "something else", change, nil)
			s.runFor(20 * time.Second)
			if state := joined(); state != ring.Joining || len(s.newest.Transfers) > 0 {
				t.Errorf("the node is %v before the commit", state)
			}
		}
		s.operate(s.machines[3], "commit", replan(ring.Commit{}), nil)
		s.await(time.Minute, "the node to be admitted", func() bool { return joined() == ring.Active })
		s.awaitQuiet()
		s.writeAll()
	})
}

// TestLastVoterDecidesAlone checks that the last of three voters decides alone. The other nodes
// return and are refused. Their machines are then not part of the cluster and must not start again.
func TestLastVoterDecidesAlone(t *testing.T) {
	runScene(t, func(c *Config) { c.Members = 3 }, func(s *scene) {
		s.set(0, quorums, Acknowledged)
		s.await(5*time.Minute, "all to be level", func() bool { return s.inspect() && s.replicasEqual() })
		s.loseMajority(Strike{Length: 5 * time.Second}, time.Now().Add(time.Minute))
		s.await(time.Minute, "one member to be left", func() bool { return s.clusterSize() == 1 })
		for _, m := range s.machines {
			if m.start(); m.out != (m.process == nil) {
				t.Errorf("%s runs but is not part of the cluster", m.name())
			}
		}
		s.set(s.anyUp(0).index, quorums, Acknowledged)
	})
}

// TestRemovedNodeLearnsOfItsRemoval checks nodes that the recovered cluster has already removed
// from its ring. They still know the members, call them, and must learn that they are not part of
// the cluster. Gossip does not tell them.
func TestRemovedNodeLearnsOfItsRemoval(t *testing.T) {
	runScene(t, func(c *Config) { c.Machines, c.Members, c.GossipStretch = 4, 3, 20 }, func(s *scene) {
		s.set(0, quorums, Acknowledged)
		s.await(5*time.Minute, "all to be level", func() bool { return s.inspect() && s.replicasEqual() })
		s.loseMajority(Strike{Length: 5 * time.Minute}, time.Now().Add(time.Minute))
		s.await(time.Minute, "the cluster to be recovered", func() bool { return s.newest.Generation == 1 })
		s.machines[3].join()
		s.await(4*time.Minute, "the lost nodes to be removed", func() bool { return len(s.newest.Members) == 2 && len(s.newest.Transfers) == 0 })
		lost := func(addr string) bool { return s.isExcluded(s.machines[machineAt(addr)]) }
		s.gossip.SetFate(func(from, to string) (time.Duration, bool) { return 0, lost(from) != lost(to) })
		s.await(6*time.Minute, "the lost nodes to return", func() bool { return s.countDown() == 0 })
		s.runFor(200 * time.Millisecond)
		s.gossip.SetFate(s.fate)
		for _, m := range s.machines {
			if m.up() != nil && s.isExcluded(m) {
				t.Errorf("%s still runs", m.name())
			}
		}
		s.await(time.Minute, "the lost nodes to end", func() bool { return s.clusterSize() == 2 })
	})
}

// TestANodeThatRemovedOnesHaveAddedJoinsAgain lets the removed majority return while the survivor is separated.
func TestANodeThatRemovedOnesHaveAddedJoinsAgain(t *testing.T) {
	runScene(t, func(c *Config) { c.Machines, c.Members, c.AwaitCommit = 4, 3, true }, func(s *scene) {
		value := s.set(0, quorums, Acknowledged)
		s.await(5*time.Minute, "all to be level", func() bool { return s.inspect() && s.replicasEqual() })
		s.loseMajority(Strike{Length: 5 * time.Second}, time.Now().Add(time.Minute))
		s.await(time.Minute, "the cluster to be recovered", func() bool { return s.newest.Generation == 1 })
		survivor, added := s.anyUp(0).index, s.machines[3]
		s.split(1<<uint(survivor), time.Hour)
		added.join()
		s.await(time.Minute, "the removed nodes to add one", func() bool { return added.up() != nil })
		if generation := added.up().Ring().Generation; generation != 0 {
			t.Errorf("the new node has joined generation %d", generation)
		}
		s.heal()
		s.await(time.Minute, "the new node to join again", func() bool { return s.newest.Member(added.id()) != nil })
		s.get(survivor, quorums, value)
	})
}
