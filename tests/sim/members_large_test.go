package sim

import (
	"flag"
	"slices"
	"testing"
	"time"

	"kvstore/cluster/ring"
	"kvstore/tests/need"
)

// maxMachines limits the size of the rings. With the 100 machines of a full measurement these tests
// take over a minute.
var maxMachines = flag.Int("most", 30, "how many machines the largest rings have")

// runLargeRing runs a scene on a ring of many machines, with gossip at the speed of a server.
func runLargeRing(t *testing.T, machines, members int, act func(s *scene)) {
	t.Helper()
	c := FromSeed(8)
	c.Machines, c.Members, c.MaxDown, c.Racks = machines, members, machines, 10
	c.Partitions, c.GossipStretch, c.Skew, c.MessageFaults = 256, 0, 0, MessageFaults{}
	c.Keys, c.Clients = elements("e", 24, Strictly), 1
	runUnformed(t, c, func(s *scene) {
		for _, m := range s.machines[:members] {
			m.start()
		}
		if s.formed = s.await(5*time.Minute, "the ring to form", s.whole); s.formed {
			act(s)
		}
	})
}

// spreadRing changes the ring and returns the time until every node has it.
func (s *scene) spreadRing() time.Duration {
	s.t.Helper()
	before, began := s.newest.Epoch, time.Now()
	s.operate(s.machines[0], "pause", func(r *ring.Ring) (*ring.Ring, error) { return ring.Pause(r, !r.Paused) }, nil)
	s.await(time.Minute, "a ring to spread", func() bool {
		return s.newest.Epoch > before && !slices.ContainsFunc(s.machines, func(m *machine) bool { return !m.out && m.up().Ring().Epoch <= before })
	})
	return time.Since(began)
}

// TestGossipTraffic limits the gossip traffic in rings of different sizes, and logs how fast a ring
// spreads.
func TestGossipTraffic(t *testing.T) {
	need.Long(t)
	limitGC(t)
	for _, n := range []int{10, *maxMachines} {
		runLargeRing(t, n, n, func(s *scene) {
			s.runFor(5 * time.Second)
			const seconds = 20
			before := s.gossiped.Load()
			s.runFor(seconds * time.Second)
			each := (s.gossiped.Load() - before) / seconds / int64(n)
			t.Logf("%3d machines: each gossips %d bytes a second; a ring is everywhere after %v", n, each, s.spreadRing())
			if each > 50_000 {
				t.Errorf("%d bytes a second", each)
			}
		})
	}
}

// TestLargeRingReplacesDeadNodes removes a tenth of a large ring for good and adds as many new
// nodes.
func TestLargeRingReplacesDeadNodes(t *testing.T) {
	need.Release(t)
	limitGC(t)
	tenth := *maxMachines / 10
	runLargeRing(t, *maxMachines+tenth, *maxMachines, func(s *scene) {
		s.writeAll()
		var dead []ring.Change
		for _, m := range s.machines[tenth : 2*tenth] {
			dead = append(dead, ring.Remove{ID: m.nodeID, Lose: true})
			m.kill()
			m.shouldRun = false
		}
		s.runFor(10 * time.Second)
		s.operate(s.machines[0], "remove a tenth", replan(dead...), func(err error) {
			if err != nil {
				t.Error(err)
			}
		})
		for _, m := range s.machines[tenth : 2*tenth] {
			m.leaveCluster()
		}
		for _, m := range s.machines[*maxMachines:] {
			m.join()
		}
		began := time.Now()
		s.awaitQuiet()
		t.Logf("nothing moves any more after %v, at epoch %d", time.Since(began), s.newest.Epoch)
		if s.await(time.Minute, "the ring to be whole", s.whole); s.clusterSize() != *maxMachines || len(s.newest.Members) != *maxMachines {
			t.Errorf("%d machines are members of a ring of %d", s.clusterSize(), len(s.newest.Members))
		}
		s.writeAll()
	})
}
