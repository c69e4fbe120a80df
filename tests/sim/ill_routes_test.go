package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/cluster/ring"
	"kvstore/tests/need"
)

// jobScript counts in one of many keys of the hash tag jobs.
const jobScript = `eval "return redis.call('incr', '{jobs}K')" 1 {jobs}K`

// inWards runs a scene in each kind of cluster of five nodes. It gets the first replica of the hash tag jobs.
func inWards(t *testing.T, act func(s *scene, first *machine)) {
	for _, w := range wardsOf(5) {
		t.Run(w.String(), func(t *testing.T) {
			wardScene(t, *fromSeed, w, 0, func(s *scene, _ *machine) {
				s.runFor(6 * time.Second)
				act(s, s.machines[s.preferenceList("jobs")[0]])
			})
		})
	}
}

// expectEscape slows the link of a machine, and checks that a command of the others' clients soon does without it.
func (s *scene) expectEscape(m *machine, roundTrip time.Duration, command string) {
	s.loop.after(warmUp, func() { slowLink(roundTrip)(s, m) })
	if p99, failures := s.serveBeside(m, s.machinesBut(m), []string{command}); p99 >= roundTrip || len(failures) > 0 {
		s.t.Errorf("p99 is %v; errors: %v", p99, failures)
	}
	s.expectNamedInsteadOf(m)
}

func TestScriptsLeaveADegradedNode(t *testing.T) {
	need.Long(t)
	inWards(t, func(s *scene, first *machine) { s.expectEscape(first, 180*time.Millisecond, jobScript) })
}

func TestWorkExcusesNoSlowLink(t *testing.T) {
	need.Long(t)
	inWards(t, func(s *scene, first *machine) {
		first.cpu.limit(1)
		s.expectEscape(first, 100*time.Millisecond, jobScript+" "+strings.Repeat("x", int(time.Millisecond/bytePrice)))
	})
}

// Only nodes without a replica have clients, so no request of another replica starts an election.
func TestRequestsPassAReplicaWithoutAMajority(t *testing.T) {
	need.Long(t)
	inWards(t, func(s *scene, first *machine) {
		s.loop.after(warmUp, func() {
			for _, other := range s.preferenceList("jobs")[1:3] {
				s.net.Block(first.index, other)
				s.net.Block(other, first.index)
			}
		})
		var used []*machine
		for _, m := range s.nonReplicas("jobs") {
			used = append(used, s.machines[m])
		}
		commands := []string{jobScript, "incr {jobs}K", "get {jobs}K", "mget {jobs}K K", "mset {jobs}K 1 K 1"}
		if _, failures := s.serveBeside(first, used, commands); len(failures) > 0 {
			s.t.Errorf("errors: %v", failures)
		}
	})
}

// expectNamedInsteadOf checks that all nodes name the same primary of the hash tag jobs in all their answers, and not a machine.
func (s *scene) expectNamedInsteadOf(passed *machine) {
	s.t.Helper()
	slot, named := int64(ring.SlotOf([]byte("jobs"))), map[string][]string{}
	for _, m := range s.machines[:s.c.Members] {
		s.listen(m.index).do("cluster slots").ForEach(func(r redcon.RESP) bool {
			if held := repliesIn(r); held[0].Int() <= slot && slot <= held[1].Int() {
				id := repliesIn(held[2])[2].String()[:len(m.nodeID.String())]
				named[id] = append(named[id], "CLUSTER SLOTS at "+m.name())
			}
			return true
		})
		for _, status := range m.up().Nodes() {
			if status.ID == passed.nodeID && status.PrimaryPartitions > 0 {
				s.t.Errorf("%s counts %d primaries at %s", m.name(), status.PrimaryPartitions, passed.name())
			}
		}
		if masters := m.up().Masters(); len(masters) > 0 && masters[0] == passed.nodeID {
			s.t.Errorf("the Sentinel of %s names %s", m.name(), passed.name())
		}
	}
	if len(named) != 1 || named[passed.nodeID.String()] != nil {
		s.t.Errorf("%v; want one node, and not %v", named, passed.nodeID)
	}
}

func repliesIn(array redcon.RESP) (items []redcon.RESP) {
	array.ForEach(func(r redcon.RESP) bool {
		items = append(items, r)
		return true
	})
	return items
}

// Nodes without a replica send no request, and yet must name the same master.
func TestAllNodesNameTheStandIn(t *testing.T) {
	need.Long(t)
	inElectorates(t, func(e *electorate, _ *machine) {
		replicas := e.preferenceList("jobs")
		first, l := e.machines[replicas[0]], e.listen(replicas[1])
		first.kill()
		for i := range 500 { // each partition elects
			l.do(fmt.Sprint("set key", i, " 1"))
		}
		first.start()
		e.runFor(5 * time.Second)
		e.expectNamedInsteadOf(first)
	})
}

func TestNodeThatIsBeingFilledDrawsNoClients(t *testing.T) {
	need.Long(t)
	inWards(t, func(s *scene, first *machine) {
		l := s.listen(s.preferenceList("jobs")[1])
		for i := range 200 {
			l.do(fmt.Sprint("set {jobs}", i, " ", strings.Repeat("v", 2000)))
		}
		s.runFor(3 * time.Second)
		s.fillSlowly(first)
		s.runFor(3 * time.Second)
		s.expectNamedInsteadOf(first)
		if node := first.up(); node.Serves() != nil || node.TakesClients() == nil {
			s.t.Errorf("Serves returns %v, and TakesClients %v", node.Serves(), node.TakesClients())
		}
		first.setMoveRate(0)
		s.await(time.Minute, "the node to take clients", func() bool {
			return first.up().TakesClients() == nil && !first.up().RanksLast(first.nodeID)
		})
	})
}
