package sim

import (
	"fmt"
	"testing"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/tests/need"
)

var (
	nearby  = op.Levels{R: op.LocalQuorum, W: op.LocalQuorum}
	eachOne = op.Levels{R: op.EachQuorum, W: op.EachQuorum}
)

// TestDataCentreOutage checks the loss and the isolation of a data centre. Clients of the other
// data centre continue, except for requests that need both. The lost data centre receives the
// missed writes when it returns.
func TestDataCentreOutage(t *testing.T) {
	need.Long(t)
	for _, killed := range []bool{true, false} {
		runScene(t, func(c *Config) {
			c.Machines, c.Centres, c.PerCentre, c.N = 6, 2, 3, 6
			checkKept(c)
		}, func(s *scene) {
			s.set(0, op.Levels{Mode: op.Sloppy}.Or(eachOne), Acknowledged)
			strike := Strike{Fault: IsolateCentre, Draw: 1, Length: time.Minute}
			if killed {
				strike.Fault = KillCentre
			}
			s.strikeCentre(strike)
			s.runFor(4 * time.Second)
			last := s.set(0, nearby, Acknowledged)
			s.get(2, nearby, last)
			s.set(2, eachOne, Refused)
			s.set(4, quorums, Refused)
			s.runFor(time.Minute)
			s.awaitWhole("to be whole")
			s.awaitHandoff()
			s.get(1, nearby, last)
			s.get(3, eachOne, last)
		})
	}
}

// TestSeparatedDataCentresBothWrite checks that writes acknowledged in separated data centres are
// all present when they reconnect.
func TestSeparatedDataCentresBothWrite(t *testing.T) {
	runScene(t, func(c *Config) {
		c.Machines, c.Centres, c.PerCentre, c.N = 4, 2, 2, 4
		c.Keys = []KeySpec{{Name: "n", R: localQuorum, W: localQuorum, Check: Counted}}
	}, func(s *scene) {
		s.strikeCentre(Strike{Fault: IsolateCentre, Length: time.Minute})
		s.runFor(4 * time.Second)
		for m := range 4 {
			if o := s.do(m, nearby, "incr", "n"); o.Outcome != Acknowledged {
				t.Errorf("%v", o)
			}
		}
		s.runFor(time.Minute)
		s.awaitWhole("to be whole")
		s.awaitHandoff()
		if o := s.do(0, eachOne, "incr", "n"); o.Reply.Text != "5" {
			t.Errorf("%v, want 5", o)
		}
	})
}

// Without primaries of its own, a data centre sends some writes to the other one, and needs both of its two replicas.
// A primary that reaches only one of them must fail no more writes than a dead one.
func TestCutLinkBetweenDataCentresFailsNoWrite(t *testing.T) {
	runScene(t, func(c *Config) {
		c.Machines, c.Centres, c.PerCentre, c.N, c.Partitions = 4, 2, 2, 4, 8
		c.Mode, c.Unrecorded = op.Sloppy, true
	}, func(s *scene) {
		s.net.Block(0, 1)
		s.net.Block(1, 0)
		s.runFor(2 * noticedWithin)
		for m := range 4 {
			for k := range 24 {
				key := fmt.Sprint("k", k)
				s.request(m, nearby, "incr", key, "incr", key)
			}
		}
		for k := range 24 {
			key := fmt.Sprint("k", k)
			if sum := s.request(2, op.Levels{R: op.All}, "get", key, "get", key); sum.String() != "4" {
				t.Errorf("%s is %s after four increments", key, sum.Raw)
			}
		}
	})
}

// TestCheckRingOfDataCentres checks that CheckRing verifies each data centre.
func TestCheckRingOfDataCentres(t *testing.T) {
	var members []ring.Member
	for i, name := range []string{"a", "b", "c", "d", "e", "f"} {
		members = append(members, ring.Member{ID: ring.NodeID(i + 1), Name: name, DC: centre(i % 2), Rack: name, Weight: 1})
	}
	each := []ring.DCReplicas{{DC: "dc0", N: 2}, {DC: "dc1", N: 2}}
	r, _, err := ring.Build(nil, members, ring.Options{ClusterID: 1, Partitions: 16, PerDC: each})
	if err != nil {
		t.Fatal(err)
	}
	if err := CheckRing(r); err != nil {
		t.Error(err)
	}
	other := *r
	other.PerDC = []ring.DCReplicas{{DC: "dc0", N: 1}, {DC: "dc1", N: 3}}
	if CheckRing(&other) == nil {
		t.Error("a data centre has too few holders")
	}
}

// TestFreshNearbyIsPerDataCentre checks the scope of FreshNearby. A write acknowledged in a data
// centre makes older values stale for clients of that data centre only.
func TestFreshNearbyIsPerDataCentre(t *testing.T) {
	at := func(machine string, o *Op) *Op {
		o.Machine = machine
		return o
	}
	for _, c := range []struct {
		name  string
		ops   []*Op
		fresh bool
	}{
		{"written here", []*Op{at("n0", set("a", 1, 2)), at("n2", set("b", 3, 4)), at("n0", get("a", 5, 6))}, false},
		{"written there", []*Op{at("n0", set("a", 1, 2)), at("n1", set("b", 3, 4)), at("n0", get("a", 5, 6))}, true},
		{"first there, then here", []*Op{at("n1", set("a", 1, 2)), at("n0", set("b", 3, 4)), at("n2", get("a", 5, 6))}, false},
	} {
		r := &Result{Config: Config{Centres: 2, Keys: []KeySpec{{Name: "k", Check: FreshNearby}}}, History: c.ops}
		if bad := r.Verify(); (len(bad) == 0) != c.fresh {
			t.Errorf("%s: %v", c.name, bad)
		}
	}
}
