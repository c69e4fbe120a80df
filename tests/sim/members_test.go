package sim

import (
	"fmt"
	"testing"
	"time"

	"kvstore/cluster/ring"
	"kvstore/tests/need"
)

// runMembershipScene runs a scene on machines of which some are not members yet. There is data in
// all partitions of its keys.
func runMembershipScene(t *testing.T, machines, members int, act func(s *scene)) {
	t.Helper()
	runScene(t, func(c *Config) {
		c.Machines, c.Members, c.MaxDown = machines, members, 1
		c.Keys = elements("e", 24, Strictly)
	}, func(s *scene) {
		s.writeAll()
		act(s)
		s.writeAll()
	})
}

// writeAll writes every key once.
func (s *scene) writeAll() {
	s.t.Helper()
	for _, k := range s.c.Keys {
		if o := s.do(s.anyUp(0).index, quorums, "set", k.Name); o.Outcome != Acknowledged {
			s.t.Errorf("%v", o)
		}
	}
}

// killAt kills the source or the target of a transfer when it reaches a step, and restarts it
// after a while.
func (s *scene) killAt(step ring.Step, to bool, down time.Duration) (struck *bool) {
	struck = new(bool)
	s.stepTraps = append(s.stepTraps, &stepTrap{step: step, target: to, until: time.Now().Add(time.Hour), strike: func(m *machine) {
		*struck = true
		m.kill()
		s.loop.after(down, m.start)
	}})
	return struck
}

// TestKillAtEveryTransferStep kills the source or the target at every step of a transfer, while a
// node joins or leaves. The machine is down for a moment, or for longer than a transfer waits for
// it.
func TestKillAtEveryTransferStep(t *testing.T) {
	need.Release(t)
	limitGC(t)
	for _, change := range []string{"join", "leave"} {
		for _, step := range []ring.Step{ring.Waiting, ring.Copying, ring.Switched} {
			for _, to := range []bool{true, false} {
				for _, down := range []time.Duration{100 * time.Millisecond, 30 * time.Second} {
					t.Run(fmt.Sprintf("%s %v %v %v", change, step, to, down), func(t *testing.T) {
						runMembershipScene(t, 5, 4, func(s *scene) { s.killDuring(change, step, to, down) })
					})
				}
			}
		}
	}
}

// killDuring changes the membership while a machine is killed, and waits for the end of all
// transfers.
func (s *scene) killDuring(change string, step ring.Step, to bool, down time.Duration) {
	s.t.Helper()
	struck := s.killAt(step, to, down)
	members := 5
	if change == "join" {
		s.machines[4].join()
	} else {
		members = 3
		s.operate(s.machines[0], "decommission n1", replan(ring.Decommission{ID: s.machines[1].nodeID}), nil)
	}
	s.await(time.Minute, "the kill", func() bool { return *struck })
	s.runFor(down)
	s.awaitQuiet()
	if n := s.clusterSize(); n != members {
		s.t.Errorf("%d machines are members, want %d", n, members)
	}
	s.awaitWhole("to be whole")
}

// TestPlanIsAtomicWhenPlannerIsKilled kills the planning node at one of its first disk operations.
// The ring must contain the whole plan or nothing of it.
func TestPlanIsAtomicWhenPlannerIsKilled(t *testing.T) {
	need.Long(t)
	limitGC(t)
	for at := range uint64(8) {
		t.Run(fmt.Sprint(at), func(t *testing.T) {
			runMembershipScene(t, 4, 4, func(s *scene) {
				s.takeDown(Strike{Fault: KillMidWrite, Length: 5 * time.Second, Draw: at}, s.machines[0])
				s.operate(s.machines[0], "decommission n1", replan(ring.Decommission{ID: s.machines[1].nodeID}), nil)
				s.runFor(20 * time.Second)
				s.awaitQuiet()
				s.awaitWhole("to be whole")
			})
		})
	}
}

// TestConcurrentPlansAreSerialized checks that concurrent plans at different nodes are serialized.
// The second plan would leave too few members and is refused.
func TestConcurrentPlansAreSerialized(t *testing.T) {
	runMembershipScene(t, 4, 4, func(s *scene) {
		var errs [2]error
		answers := 0
		for i := range errs {
			s.operate(s.machines[i], fmt.Sprintf("decommission n%d", i+2), replan(ring.Decommission{ID: s.machines[i+2].nodeID}), func(err error) {
				errs[i] = err
				answers++
			})
		}
		s.await(time.Minute, "both answers", func() bool { return answers == 2 })
		if (errs[0] == nil) == (errs[1] == nil) {
			t.Errorf("want one plan refused: %v, %v", errs[0], errs[1])
		}
		s.awaitQuiet()
		if s.clusterSize() != 3 {
			t.Errorf("%d members, want 3", s.clusterSize())
		}
	})
}

// TestPlanCanBePausedAndAborted checks that a plan can be paused, aborted and resumed, and still
// completes.
func TestPlanCanBePausedAndAborted(t *testing.T) {
	need.Long(t)
	runMembershipScene(t, 5, 4, func(s *scene) {
		s.change(0, "pause", func(r *ring.Ring) (*ring.Ring, error) { return ring.Pause(r, true) })
		s.machines[4].join()
		s.await(time.Minute, "the plan", func() bool { return len(s.newest.Transfers) > 0 })
		s.runFor(20 * time.Second)
		for _, move := range s.newest.Transfers {
			if move.Step != ring.Waiting {
				t.Errorf("%+v began while moves were paused", move)
			}
		}
		s.change(0, "abort", ring.Abort)
		if m := s.newest.Member(s.machines[4].nodeID); len(s.newest.Transfers) > 0 || m == nil || m.State != ring.Joining {
			t.Errorf("after the abort: %d transfers, %+v", len(s.newest.Transfers), m)
		}
		s.awaitQuiet() // resumes and commits
		if s.clusterSize() != 5 {
			t.Errorf("%d members, want 5", s.clusterSize())
		}
	})
}

// TestCheckRing checks that CheckRing detects invalid rings.
func TestCheckRing(t *testing.T) {
	members := []ring.Member{{ID: 1, Name: "a", Weight: 1}, {ID: 2, Name: "b", Weight: 1}, {ID: 3, Name: "c", Weight: 1}, {ID: 4, Name: "d", Weight: 1}}
	r, _, err := ring.Build(nil, members, ring.Options{ClusterID: 1, Partitions: 16, N: 3})
	if err != nil {
		t.Fatal(err)
	}
	if err := CheckRing(r); err != nil {
		t.Error(err)
	}
	one := *r
	one.Transfers = []ring.Transfer{{Partition: 3, From: 1, To: 2, Step: ring.Copying}, {Partition: 3, From: 3, To: 4, Step: ring.Switched}}
	if CheckRing(&one) == nil {
		t.Error("two transfers of a partition are under way")
	}
	two := *r
	two.N = 4
	if CheckRing(&two) == nil {
		t.Error("a partition has too few holders")
	}
}

func TestNodeThatHasLeftHoldsNothingAfterAPowerFailure(t *testing.T) {
	runMembershipScene(t, 4, 4, func(s *scene) {
		m := s.machines[1]
		leaving := m.nodeID
		s.operate(s.machines[0], "decommission n1", replan(ring.Decommission{ID: leaving}), nil)
		s.await(time.Minute, "the end of n1", func() bool { return s.machines[0].up().Ring().Member(leaving) == nil })
		m.cutPower()
		if disk, err := m.contents(); err != nil || len(disk.objects) > 0 {
			t.Errorf("the disk has records, or is unreadable: %v", err)
		}
		m.leaveCluster()
	})
}

// A node starts with an old ring and without data, and marks the partitions of that ring for a fill.
// The present ring gives some of them to another node. They are empty, and their fills still end.
func TestFillOfAnEmptyPartitionEndsWhenItHasMovedAway(t *testing.T) {
	runScene(t, func(c *Config) { c.Machines, c.Members, c.MaxDown = 4, 3, 1 }, func(s *scene) {
		m := s.machines[1]
		old := m.diskImage()
		s.machines[3].join()
		s.awaitQuiet()
		s.runFor(10 * time.Second)
		m.disk.Kill()
		m.endAfterPowerLoss()
		m.insertDisk(old)
		m.deleteData()
		m.lostData = true
		m.start()
		s.await(time.Minute, "the fill", func() bool { return m.up() != nil && m.up().Repair.Metrics.Filling.Load() > 0 })
	})
}

// A node with an empty disk changes the ring some seconds after its start. That change first
// completes any plan that a killed planner has left with a voter, so the ring is not at rest before.
func TestRingIsNotAtRestBeforeItNamesEachIncarnation(t *testing.T) {
	runMembershipScene(t, 4, 4, func(s *scene) {
		m := s.machines[1]
		m.disk.Kill()
		m.endAfterPowerLoss()
		m.swapDisk(image{disk: newDisk()})
		m.lostData = true
		m.start()
		s.await(time.Minute, "the ring to rest", func() bool { return s.unfinished() == "" })
		if !s.votes() {
			t.Error("the ring counts as at rest, and lacks the new incarnation of n1")
		}
	})
}
