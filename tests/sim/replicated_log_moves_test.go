package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/storage"
	"kvstore/tests/need"
)

// movingLog is a cluster with the replicated log whose members change. No request may fail meanwhile.
type movingLog struct {
	*failover
	t        *testing.T
	wasReady map[ring.NodeID]bool
	count    int // of the rounds of requests
}

// playMovingLog runs a scene on some machines, of which the first ones form the cluster.
func playMovingLog(t *testing.T, seed uint64, members, machines int, play func(s *movingLog), changes ...func(*Config)) {
	c := sceneConfig(seed)
	c.Machines, c.Members, c.MinReplicas, c.Partitions, c.Timeout, c.Unrecorded = machines, members, 1, 1, time.Second, true
	c.StrictOnly, c.Mode = true, op.Strict
	if seed%2 == 0 {
		c.Storage.Fsync, c.FlushTime = storage.SyncAlways, 2*time.Millisecond
	}
	if seed/2%2 == 0 {
		c.LogTail = 1 << 10
	}
	for _, change := range changes {
		change(&c)
	}
	s := &movingLog{failover: new(failover), wasReady: map[ring.NodeID]bool{}}
	inBubble(t, c, func(t *testing.T, c Config) {
		s.t, s.strictRun = t, &strictRun{World: newWorld(c)}
		defer s.report(t)
		defer s.close()
		defer s.noteLogs()
		if !s.form() {
			return
		}
		s.serve()
		if play(s); s.endFaults() && s.converge() {
			s.serve()
		}
	})
}

// stayers returns the machines that are active members, and have been ready.
func (s *movingLog) stayers() []*machine {
	return slices.DeleteFunc(slices.Clone(s.machines), func(m *machine) bool {
		member := s.newest.Member(m.nodeID)
		if m.up() == nil || member == nil || member.State != ring.Active {
			return true
		}
		s.wasReady[m.nodeID] = s.wasReady[m.nodeID] || m.up().Ready() == nil
		return !s.wasReady[m.nodeID]
	})
}

// serve sends one round of requests, each to another machine.
func (s *movingLog) serve() {
	s.count++
	n := fmt.Sprint(s.count)
	for i, row := range [][2]string{
		{"incr count", n},
		{"get count", n},
		{"rpush large " + strings.Repeat("x", 200), n},
		{"ADD first first second", n},
		{"set key" + n + " 1; del key" + fmt.Sprint(s.count-1) + "; llen large", n},
		{"dbsize", fmt.Sprint(5 + min(s.count-1, 1))},
		{"quorum call - all set everywhere " + n, "OK"},
		{"quorum call one - get everywhere", n},
	} {
		at := s.stayers()
		m := at[(s.count+i)%len(at)]
		if reply := s.run(m.index, row[0]); reply != row[1] {
			s.fail("served", "%.40s at %s: %q, want %q", row[0], m.name(), reply, row[1])
		}
		if s.failed() {
			s.t.FailNow()
		}
	}
}

// serveUntilQuiet sends requests until the ring is at rest, and has some replicas.
func (s *movingLog) serveUntilQuiet(replicas int) {
	isQuiet := func() bool { return s.unfinished() == "" && len(s.newest.Replicas(0)) == replicas }
	for end := time.Now().Add(time.Minute); !isQuiet(); s.runFor(s.pause()) {
		if s.serve(); time.Now().After(end) {
			s.fail("quiescent", "%d replicas, want %d; %s%s", len(s.newest.Replicas(0)), replicas, s.unfinished(), s.describeTransfers())
		}
	}
}

// pause returns the time between two rounds. Most of a scene only waits for a node to leave.
func (s *movingLog) pause() time.Duration {
	if len(s.newest.Transfers) > 0 {
		return 20 * time.Millisecond
	}
	return 300 * time.Millisecond
}

func (s *movingLog) change(what string, changes ...ring.Change) {
	isDone := false
	s.operate(s.stayers()[0], what, replan(changes...), func(err error) {
		if isDone = true; err != nil {
			s.fail("ring", "%s: %v", what, err)
		}
	})
	for !isDone {
		s.serve()
	}
}

func (s *movingLog) leader() *machine {
	s.serve()
	at := slices.IndexFunc(s.machines, func(m *machine) bool {
		return m.up() != nil && m.up().Logs.Of(0) != nil && m.up().Logs.Of(0).Status().IsServing
	})
	return s.machines[max(at, 0)]
}

var movingLogSeeds = []uint64{0, 3}

func TestLogGrowsFromOneNodeAndShrinksAgain(t *testing.T) {
	need.Long(t)
	for _, seed := range movingLogSeeds {
		playMovingLog(t, *fromSeed+seed, 1, 7, func(s *movingLog) {
			if s.machines[0].up().Requests.HasOneLog(0) {
				s.fail("ring", "a single node has a log")
			}
			for _, size := range []int{3, 5, 7} {
				for s.clusterSize() < size {
					s.anyOut().join()
				}
				s.serveUntilQuiet(s.newest.N)
				s.change(fmt.Sprint("replication ", size), ring.Replication{N: size})
				s.serveUntilQuiet(size)
			}
			for _, size := range []int{4, 2, 1} {
				s.change(fmt.Sprint("replication ", size), ring.Replication{N: size})
				for s.serveUntilQuiet(size); s.clusterSize() > size; s.serveUntilQuiet(size) {
					s.change("decommission the leader", ring.Decommission{ID: s.leader().nodeID})
				}
			}
			last := s.stayers()[0]
			last.kill()
			last.start()
			s.awaitWhole("to restart")
		})
	}
}

// The partitions follow the nodes, so they double several times.
func TestLogsGrowToNineNodesAndShrinkAgain(t *testing.T) {
	need.Long(t)
	playMovingLog(t, *fromSeed, 1, 9, func(s *movingLog) {
		for _, size := range []int{3, 5, 9} {
			for s.clusterSize() < size {
				s.anyOut().join()
			}
			for s.serveUntilQuiet(3); slices.ContainsFunc(s.newest.Members, func(m ring.Member) bool { return m.State != ring.Active }); {
				s.change("commit", s.useStandbys())
				s.serveUntilQuiet(3)
			}
		}
		if s.newest.Q < 16 {
			s.fail("ring", "nine nodes have %d partitions", s.newest.Q)
		}
		for _, size := range []int{5, 3} {
			var leaving []ring.Change
			for _, m := range s.stayers()[size:] {
				leaving = append(leaving, ring.Decommission{ID: m.nodeID})
			}
			s.change("decommission", leaving...)
			s.serveUntilQuiet(3)
		}
	}, func(c *Config) { c.Redis = true })
}

func TestLogOutlastsAllItsFirstReplicas(t *testing.T) {
	need.Long(t)
	for _, seed := range movingLogSeeds {
		playMovingLog(t, *fromSeed+seed, 3, 4, func(s *movingLog) {
			for _, old := range s.stayers() {
				heir := s.anyOut()
				heir.join()
				s.serveUntilQuiet(3)
				s.change("replace "+old.name(), ring.Replace{Old: old.nodeID, New: heir.nodeID})
				s.serveUntilQuiet(3)
			}
		})
	}
}

// A node that gets its partition back has dropped its store, but kept its log.
func TestLogReturnsToAFormerReplica(t *testing.T) {
	need.Long(t)
	for _, seed := range movingLogSeeds {
		playMovingLog(t, *fromSeed+seed, 3, 3, func(s *movingLog) {
			for range 2 {
				s.change("replication 2", ring.Replication{N: 2})
				s.serveUntilQuiet(2)
				former := s.machines[slices.IndexFunc(s.machines, func(m *machine) bool { return !s.newest.Holds(0, m.nodeID) })]
				s.await(time.Minute, "the drop", func() bool { return former.up().Transfers.Metrics.Dropped.Swap(0) > 0 })
				if log := former.up().Logs.Of(0); !log.Status().HasHole || log.Progress().Votes || log.Progress().TailBytes > 0 {
					s.fail("ring", "the former replica has %+v and %+v", log.Status(), log.Progress())
				}
				s.serve()
				s.change("replication 3", ring.Replication{N: 3})
				s.serveUntilQuiet(3)
			}
		})
	}
}

// The successor's disk counts as soon as it has the entries. So the next death stops no write, even during its copy.
func TestLogReplacesDeadReplicas(t *testing.T) {
	need.Long(t)
	for _, seed := range movingLogSeeds {
		playMovingLog(t, *fromSeed+seed, 3, 5, func(s *movingLog) {
			for s.anyOut() != nil {
				s.anyOut().join()
			}
			s.serveUntilQuiet(3)
			for range 2 {
				dead := s.leader()
				dead.kill()
				dead.shouldRun, dead.lostData = false, true
				s.declareDead(dead, dead.nodeID, 0)
				s.await(time.Minute, "the successor", func() bool { return dead.out && s.unfinished() == "" })
				s.awaitLogs()
				s.serve()
			}
		})
	}
}
