package sim

import (
	"fmt"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/op"
	"kvstore/tests/need"
)

// No node takes a run for abandoned while one of its branches works. largeScene.run checks that.
func TestSlowRunStartsNoRecovery(t *testing.T) {
	need.Long(t)
	rename := largeCase{"zset", "RENAME A B", "OK", 0, largeLen}
	for _, machines := range []int{3, 5} {
		t.Run(fmt.Sprint(machines), func(t *testing.T) {
			inLargeScene(t, op.Strict, machines, func(s *largeScene) {
				s.run(rename, arrangement{atPrimary: slowYield, atOthers: slowYield})
				s.run(rename, arrangement{isApart: true, inMulti: true, client: 2, atPrimary: slowYield, atOthers: slowYield})
			})
		})
	}
}

// The work of one branch does not hide that the node of the program has failed.
func TestSlowRunOfAFailedNodeIsRecovered(t *testing.T) {
	need.Long(t)
	for _, isKilled := range []bool{true, false} {
		inLargeScene(t, op.Strict, 3, func(s *largeScene) {
			victim, target := s.preferenceList("a")[0], "b"
			for s.preferenceList(target)[0] == victim {
				target += "b"
			}
			s.fill(s.clients[victim], "zset", "a")
			for _, m := range s.machines {
				m.slowWork.Store(int64(slowYield))
			}
			before := s.sum(votes)
			s.clients[victim].post(func(redcon.RESP) {}, []string{"RENAME", "a", target})
			s.await(time.Minute, "both votes", func() bool { return s.sum(votes) >= before+2 })
			if s.runFor(100 * time.Millisecond); isKilled {
				s.machines[victim].kill()
			} else {
				s.net.Pause(victim)
				defer s.net.Resume(victim)
			}
			s.await(1500*time.Millisecond, "a recovery", func() bool { return s.sum(recoveries) > 0 })
			if l := s.clients[(victim+1)%3]; l.length("a") != 0 || l.length(target) != largeLen {
				t.Errorf("the keys have %d and %d elements", l.length("a"), l.length(target))
			}
		})
	}
}

func votes(m *nodestate.Metrics) uint64      { return m.JournalVotes.Load() }
func recoveries(m *nodestate.Metrics) uint64 { return m.JournalRecoveries.Load() }

// sum adds up a counter of the machines that run.
func (s *largeScene) sum(counter func(*nodestate.Metrics) uint64) (n uint64) {
	for _, m := range s.machines {
		if node := m.up(); node != nil {
			n += counter(&node.Coordination.Metrics)
		}
	}
	return n
}
