package reach

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/liveness"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
)

// Node 1 owes node 2 hints. Node 3 keeps none, and has to avoid node 2 all the same. So has node 2 itself.
func TestAllNodesAvoidOneThatIsOwedHints(t *testing.T) {
	now, r := time.Now(), &ring.Ring{Members: []ring.Member{{ID: 1}, {ID: 2}, {ID: 3}}}
	monitors, requests := make(map[ring.NodeID]*Monitor), make(map[ring.NodeID]*told)
	for _, member := range r.Members {
		m, c := newMonitor(now)
		m.o.Self, monitors[member.ID], requests[member.ID] = member.ID, m, c
		m.o.OwesHints = func(id ring.NodeID) bool { return c.owes && id == 2 }
		m.o.TellOwed = func(to ring.NodeID, body []byte) {
			if _, err := monitors[to].ServeOwed(t.Context(), member.ID, body); err != nil {
				t.Error(err)
			}
		}
	}
	up(monitors[3], requests[3], 2)
	expect := func(when string, avoided bool) {
		t.Helper()
		if reach := requests[3].reach[2]; (reach == quorum.Suspect) != avoided || requests[2].behind != avoided {
			t.Errorf("%s: its reach is %d, and it is behind: %v", when, reach, requests[2].behind)
		}
	}
	for _, requests[1].owes = range []bool{true, false} {
		monitors[1].shareDebts(r, now)
		expect("node 1 cannot use it yet", true)
	}
	up(monitors[1], requests[1], 2)
	for _, owes := range []bool{true, false, true} {
		requests[1].owes = owes
		monitors[1].shareDebts(r, now)
		expect(fmt.Sprint("hints are owed: ", owes), owes)
	}
	requests[2].gaps, requests[1].owes = true, false
	monitors[2].shareDebts(r, now)
	monitors[1].shareDebts(r, now)
	expect("it fetches a collection", true)
	requests[2].gaps, requests[1].owes = false, true
	monitors[1].shareDebts(r, now)
	for _, id := range []ring.NodeID{2, 3} {
		monitors[id].shareDebts(r, time.Now().Add(2*liveness.OwedFor))
	}
	expect("node 1 has fallen silent", false)
}

// While a node is down, the hints for it cost a constant number of messages, and all nodes go on avoiding it.
func TestAListThatStaysIsRepeatedInTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const members, dead, listener = 100, 2, 3
		r := new(ring.Ring)
		for id := range ring.NodeID(members) {
			r.Members = append(r.Members, ring.Member{ID: id + 1})
		}
		teller, _ := newMonitor(time.Now())
		other, _ := newMonitor(time.Now())
		teller.o.Self, other.o.Self = 1, listener
		other.o.Connected = func(ring.NodeID) bool { return true }
		teller.o.OwesHints = func(id ring.NodeID) bool { return id == dead }
		all := 0
		teller.o.TellOwed = func(to ring.NodeID, body []byte) {
			if all++; to == listener {
				_, _ = other.ServeOwed(t.Context(), 1, body) // it has no error
			}
		}
		const turns = 5 * members
		for range turns {
			teller.shareDebts(r, time.Now())
			time.Sleep(liveness.OwedEvery)
			if other.shareDebts(r, time.Now()); !other.isOwed(dead) {
				t.Fatal("the list is forgotten")
			}
		}
		if all > 2*members+2*turns {
			t.Errorf("%d messages in %d turns", all, turns)
		}
	})
}

// Node 3 tells node 2 what node 1 has said of it. Node 2 must not go on believing that when the others do not.
func TestWhatWasPassedOnInAGreetingIsTakenBack(t *testing.T) {
	greeter, _ := newMonitor(time.Now())
	returned, requests := newMonitor(time.Now())
	greeter.o.Self, returned.o.Self = 3, 2
	greeter.o.TellOwed = func(_ ring.NodeID, body []byte) {
		_, _ = returned.ServeOwed(t.Context(), 3, body) // it has no error
	}
	greeter.hear(1, debts{to: []ring.NodeID{2}, at: time.Now()})
	if greeter.Connected(2); !requests.behind {
		t.Fatal("the greeting does not say that it is behind")
	}
	if greeter.hear(1, debts{at: time.Now()}); requests.behind {
		t.Error("it takes itself for behind, and the others do not")
	}
}
