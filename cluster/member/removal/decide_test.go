package removal

import (
	"slices"
	"strings"
	"testing"
	"time"

	"kvstore/cluster/ring"
)

// ringOf returns a ring with the members a, b, ... of the ids 1, 2, ..., one for each letter of dcs.
func ringOf(t *testing.T, dcs string, perDC ...ring.DCReplicas) *ring.Ring {
	t.Helper()
	var members []ring.Member
	for i, dc := range dcs {
		members = append(members, ring.Member{ID: ring.NodeID(i + 1), Name: string(rune('a' + i)), DC: string(dc), Weight: 1})
	}
	r, _, err := ring.Build(nil, members, ring.Options{ClusterID: 1, Partitions: 16, N: 3, PerDC: perDC})
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestDecide(t *testing.T) {
	type ids = []ring.NodeID
	all := partitions{0xff, 0xff}
	five, seven := ringOf(t, "xxxxx"), ringOf(t, "xxxxxxx")
	centres := ringOf(t, "xxyyy", ring.DCReplicas{DC: "x", N: 2}, ring.DCReplicas{DC: "y", N: 1})
	paused, _ := ring.Pause(five, true)
	withoutA, _, _ := ring.Replan(five, ring.Remove{ID: 1, Auto: true})
	withIdle, _ := ring.Join(withoutA, ring.Member{ID: 6, Name: "f"}, false)
	withStandby, _ := ring.Join(ringOf(t, "xxx"), ring.Member{ID: 4, Name: "d", Weight: 1, Standby: true}, false)
	for _, c := range []struct {
		name            string
		ring            *ring.Ring
		killed, stopped ids
		change          func(survey)
		want            string
	}{
		{"one killed", five, ids{2}, nil, nil, "removes b"},
		{"two killed", five, ids{1, 2}, nil, nil, "only a and b"},
		{"two stopped", five, nil, ids{1, 2}, nil, "removes a"},
		{"one of each", five, ids{1}, ids{2}, nil, "removes a"},
		{"void receipt", five, ids{1}, ids{2}, func(s survey) { s[5].Receipts[2] = receipt{Time: 2} }, "only a and b"},
		{"lost disk", five, ids{1}, nil, func(s survey) { s[3].Whole = nil }, "only c and a"},
		{"all replicas stopped", seven, nil, seven.Replicas(0), nil, "partition 0 has no complete living copy"},
		{"alive for one member", five, ids{1}, nil, func(s survey) { s[4].Overdue = nil }, "d has not seen a dead"},
		{"half", ringOf(t, "xxxxxx"), nil, ids{1, 2, 3}, nil, "no majority"},
		{"three", ringOf(t, "xxx"), nil, ids{1}, nil, "2 for 3 replicas"},
		{"three and a standby", withStandby, ids{1}, nil, nil, "removes a"},
		{"three and a dead standby", withStandby, ids{1, 4}, nil, nil, "2 for 3 replicas"},
		{"small data centre", centres, ids{1}, nil, nil, "1 for 2 replicas"},
		{"large data centre", centres, ids{1}, ids{3}, nil, "removes c"},
		{"paused", paused, ids{1}, nil, nil, "paused"},
		{"fills run", withIdle, nil, ids{1, 6}, nil, "still being filled"},
		{"fills wait for the next", withoutA, nil, ids{1, 2}, nil, "removes b"},
		{"killed during the fills", withoutA, ids{1, 2}, nil, nil, "only a and b"},
	} {
		s, dead := survey{}, slices.Concat(c.killed, c.stopped)
		for _, id := range members(c.ring, func(id ring.NodeID) bool { return !slices.Contains(dead, id) }) {
			s[id] = &report{Overdue: dead, Whole: all, Receipts: map[ring.NodeID]receipt{}}
			for _, of := range c.stopped {
				s[id].Receipts[of] = receipt{1, all}
			}
		}
		if c.change != nil {
			c.change(s)
		}
		var got string
		if m, err := decide(c.ring, s, 2); err != nil {
			got = err.Error()
		} else {
			got = "removes " + m.Name
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s: %s, want %s", c.name, got, c.want)
		}
	}
}

func TestAbsenceCountsOnlyWithAMajority(t *testing.T) {
	r := ringOf(t, "xxxxx")
	var a absences
	for i, step := range []struct {
		deadUpTo ring.NodeID
		overdue  int
	}{{1, 0}, {2, 1}, {3, 0}, {3, 0}, {1, 0}, {1, 1}, {0, 0}} {
		a.tick(r, time.Second, func(id ring.NodeID) bool { return id <= step.deadUpTo })
		if got := a.atLeast(time.Second); len(got) != step.overdue {
			t.Errorf("step %d: %v are overdue, want %d", i, got, step.overdue)
		}
	}
}
