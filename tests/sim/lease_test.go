package sim

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/cluster/gossip"
	"kvstore/cluster/liveness"
	"kvstore/cluster/op"
)

// A primary pauses while another node waits for it. If that node has found it lost, it gives up its leads. If none can
// have, it keeps them. Load at all nodes earns the long lease.
func TestLeadsEndOnlyWithTheLease(t *testing.T) {
	const step = 150 * time.Millisecond // a heartbeat and the wait for a ping are shorter
	for lease, lostAfter := range map[time.Duration]time.Duration{liveness.LapseAfter: liveness.LostAfter, liveness.LongLapseAfter: liveness.LongLostAfter} {
		for pause := lease - 2*step; pause <= lostAfter+step; pause += step {
			t.Run(fmt.Sprint(pause, " of ", lease), func(t *testing.T) {
				runScene(t, withListeners, func(s *scene) {
					wasLost, hasLeads := s.pausePrimary(pause, lease == liveness.LongLapseAfter)
					if wasLost && hasLeads || pause < lease && !hasLeads {
						t.Errorf("it was found lost: %v; it keeps its leads: %v", wasLost, hasLeads)
					}
					if wasLost != (pause > lostAfter) && pause != lostAfter {
						t.Errorf("it was found lost: %v", wasLost)
					}
				})
			})
		}
	}
}

// Two of three nodes have been late, and then stand still together. The third cannot do without them, so it waits.
func TestLateMajorityIsNotLostEarly(t *testing.T) {
	runScene(t, withListeners, func(s *scene) {
		s.awaitSettled()
		calm := s.machines[s.preferenceList("k")[2]]
		client, late := s.listen(calm.index), s.machinesBut(calm)
		client.do("set k 1")
		s.showLoad(late...)
		for _, m := range late {
			s.net.Pause(m.index)
		}
		var reply redcon.RESP
		client.send("set k 2", func(r redcon.RESP) { reply = r })
		s.runFor(liveness.LongLapseAfter - liveness.QuietAfter)
		for _, m := range late {
			if state := calm.up().State(m.nodeID); state != gossip.Alive.String() {
				t.Errorf("n%d is %s", m.index, state)
			}
			s.net.Resume(m.index)
		}
		if s.runFor(liveness.LongLostAfter); reply.String() != "OK" {
			t.Errorf("the write gets %q", reply.Raw)
		}
	})
}

// pausePrimary pauses the primary of a key, and lets another node send it a write.
func (s *scene) pausePrimary(length time.Duration, isLoaded bool) (wasLost, hasLeads bool) {
	s.awaitSettled()
	order := s.preferenceList("k")
	primary, other := s.machines[order[0]], s.machines[order[1]]
	near, far := s.listen(primary.index), s.listen(other.index)
	far.do("incr k")
	if isLoaded {
		s.showLoad(s.machinesBut(primary)...)
		s.showLoad(primary)
	}
	before := primary.up().Coordination.Metrics.LeadWaits.Load()
	s.net.Pause(primary.index)
	var reply redcon.RESP
	far.send("incr k", func(r redcon.RESP) { reply = r })
	s.runFor(length)
	wasLost = other.up().State(primary.nodeID) != gossip.Alive.String()
	s.net.Resume(primary.index)
	s.runFor(2 * liveness.LongLostAfter)
	isGivenUp, want := reply.Type == redcon.Error, int64(3)
	if isGivenUp {
		want--
	}
	if count := near.do("incr k").Int(); count != want || isGivenUp && !wasLost {
		s.t.Errorf("the write gets %q, and the next one %d", reply.Raw, count)
	}
	return wasLost, primary.up().Coordination.Metrics.LeadWaits.Load() == before
}

// showLoad makes the timers of some machines late, until the others have heard of it.
func (s *scene) showLoad(machines ...*machine) {
	for range 6 {
		for _, m := range machines {
			s.net.Pause(m.index)
		}
		s.runFor(liveness.StallAfter - time.Millisecond)
		for _, m := range machines {
			s.net.Resume(m.index)
		}
		s.runFor(liveness.QuickEvery)
	}
	s.runFor(time.Second)
}

// All links become so slow that no short lease could be renewed. Writes wait, and are not refused again and again.
func TestLeasesOutlastASlowLink(t *testing.T) {
	const roundTrip = 700 * time.Millisecond
	wardScene(t, *fromSeed, ward{3, "dynamo", op.Sloppy}, 0, func(s *scene, _ *machine) {
		l := s.listen(s.preferenceList("k")[1])
		l.do("set k 0")
		for _, m := range s.machines {
			s.net.Slow(m.index, roundTrip/4)
		}
		l.do("set k 0") // the sudden delay is a silence, so this write may be given up
		for i := range 10 {
			began := time.Now()
			if reply := l.do("set k v"); reply.Type == redcon.Error || time.Since(began) > 8*roundTrip {
				t.Errorf("write %d gets %q after %v", i, reply.Raw, time.Since(began))
			}
		}
	})
}

// A pause of the primary ends the lease of a write, but not that of the next one of its pipeline. Both have to run.
func TestWriteWithAYoungerLeaseStaysBehindARefusedOne(t *testing.T) {
	const apart = liveness.QuietAfter - 50*time.Millisecond
	for _, mode := range []op.Mode{op.Sloppy, op.Strict} {
		wardScene(t, *fromSeed, ward{3, "dynamo", mode}, 0, func(s *scene, _ *machine) {
			order := s.preferenceList("k")
			l := s.listen(order[1])
			l.do("set k 0")
			s.net.Pause(order[0])
			var replies []string
			note := func(r redcon.RESP) { replies = append(replies, r.String()) }
			l.send("append k 1", note)
			s.runFor(apart)
			l.send("append k 2", note)
			s.runFor((liveness.LapseAfter+liveness.LostAfter)/2 - apart)
			s.net.Resume(order[0])
			s.runFor(2 * liveness.LongLostAfter)
			if value := l.do("get k").String(); value != "012" || !slices.Equal(replies, []string{"2", "3"}) {
				t.Errorf("%v: the writes get %q, and leave %q", mode, replies, value)
			}
		})
	}
}
