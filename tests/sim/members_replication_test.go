package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"kvstore/cluster/ring"
	"kvstore/tests/need"
)

// change changes the ring at a machine and waits for the result.
func (s *scene) change(m int, what string, f ringChange) {
	s.t.Helper()
	done := false
	s.operate(s.machines[m], what, f, func(err error) {
		if done = true; err != nil {
			s.t.Errorf("%s: %v", what, err)
		}
	})
	s.await(time.Minute, what, func() bool { return done })
}

// TestReplicationChangesCanBeAborted aborts an increase of the replication factor before a replica
// was added, and a decrease after some were removed. Both times the old replication factor must be
// restored. Then it kills the source or the target of such transfers.
func TestReplicationChangesCanBeAborted(t *testing.T) {
	need.Long(t)
	runMembershipScene(t, 4, 4, func(s *scene) {
		s.c.MinReplicas = 1
		s.change(0, "pause", func(r *ring.Ring) (*ring.Ring, error) { return ring.Pause(r, true) })
		s.change(1, "replication 4", replan(ring.Replication{N: 4}))
		s.change(2, "abort", ring.Abort)
		s.awaitQuiet() // resumes the transfers
		s.checkThreeReplicas("after more were asked for")
		s.operate(s.machines[0], "replication 2", replan(ring.Replication{N: 2}), nil)
		fewer := func() bool {
			return slices.ContainsFunc(s.partitions(), func(p ring.Partition) bool { return len(s.newest.Replicas(p)) == 2 })
		}
		s.await(time.Minute, "a replica to go", fewer)
		s.change(2, "abort", ring.Abort)
		if len(s.newest.Transfers) == 0 {
			t.Error("the abort plans no transfer")
		}
		s.awaitQuiet()
		s.checkThreeReplicas("after fewer were asked for")
		s.change(1, "replication 4", replan(ring.Replication{N: 4}))
		s.awaitQuiet()
		s.writeAll()
		for i, c := range []struct {
			n    int
			step ring.Step // the step at which the source or the target is killed
			to   bool
		}{{3, ring.Waiting, false}, {2, ring.Copying, false}, {3, ring.Copying, true}, {4, ring.Waiting, true}} {
			struck := s.killAt(c.step, c.to, 30*time.Second)
			s.operate(s.machines[i], fmt.Sprint("replication ", c.n), replan(ring.Replication{N: c.n}), nil) // the kill may strike this node too
			s.await(time.Minute, "the kill", func() bool { return *struck })
			s.runFor(30 * time.Second)
			s.awaitQuiet()
			s.awaitWhole("to be whole")
			if err := s.checkReplication(); err != nil || s.newest.N != c.n {
				t.Errorf("want %d replicas: %v", c.n, err)
			}
			s.writeAll()
		}
	})
}

// checkThreeReplicas checks that the ring asks for three replicas and has them.
func (s *scene) checkThreeReplicas(when string) {
	s.t.Helper()
	if err := s.checkReplication(); err != nil || s.newest.N != 3 {
		s.t.Errorf("%s and the abort: replication factor %d, %v", when, s.newest.N, err)
	}
}

// partitions returns all partitions.
func (s *scene) partitions() (ps []ring.Partition) {
	for p := range s.newest.Q {
		ps = append(ps, ring.Partition(p))
	}
	return ps
}

// TestSomePlansChangeReplication checks that some plans with changing membership also change the
// replication factor.
func TestSomePlansChangeReplication(t *testing.T) {
	found := 0
	for seed := range uint64(5 * len(profiles())) {
		c := FromSeed(seed)
		asked := 0
		for i, s := range c.Plan.Strikes {
			if s.Number != i || i > 0 && s.At < c.Plan.Strikes[i-1].At {
				t.Errorf("seed %d: strike %d is %v", seed, i, s)
			}
			if s.Fault == ChangeReplication {
				asked++
			}
		}
		if c.Profile == "planned operations" { // it draws changes of the replicas among others
			continue
		}
		if named := c.Seesaw || strings.HasSuffix(c.Profile, ", replication"); (asked > 0) != named || named && (c.Members == 0 || c.MinReplicas == 0) {
			t.Errorf("seed %d, %s: the number of replicas changes %d times", seed, c.Profile, asked)
		} else if named && !c.Seesaw {
			found++
		}
	}
	if found < 5 {
		t.Errorf("%d seeds have such plans, want 5 or more", found)
	}
}
