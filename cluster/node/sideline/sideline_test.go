package sideline

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/ring"
)

func TestOnlyTheCauseOfAllTroubleIsDisconnected(t *testing.T) {
	full, filling := condition{Refuses: true, Lacks: true}, condition{Lacks: true}
	cut := func(from ...ring.NodeID) condition { return condition{Unreached: from} }
	needed := func(c condition) condition { c.isNeeded = true; return c }
	for name, c := range map[string]struct {
		members [5]condition
		want    ring.NodeID
	}{
		"all are well":             {},
		"a full disk":              {[5]condition{full}, 1},
		"two full disks":           {[5]condition{full, full}, 0},
		"a fill":                   {[5]condition{filling}, 0},
		"a full disk and a fill":   {[5]condition{full, filling}, 0},
		"a link":                   {[5]condition{cut(2), cut(1)}, 2},
		"a link of a filling node": {[5]condition{{Lacks: true, Unreached: []ring.NodeID{2}}, cut(1)}, 1},
		"a link of a needed node":  {[5]condition{cut(2), needed(cut(1))}, 1},
		"a link of two such nodes": {[5]condition{needed(cut(2)), needed(cut(1))}, 2},
		"two links of one node":    {[5]condition{cut(2, 3), cut(1), cut(1)}, 1},
		"two separate links":       {[5]condition{cut(2), cut(1), cut(4), cut(3)}, 0},
		"a link and a full disk":   {[5]condition{cut(2), cut(1), full}, 0},
	} {
		for i := range c.members {
			c.members[i].ID = ring.NodeID(i + 1)
		}
		if got := culprit(c.members[:]); got != c.want {
			t.Errorf("%s: member %d, want %d", name, got, c.want)
		}
	}
}

func TestADataCentreOfTwoNeedsBoth(t *testing.T) {
	var members []ring.Member
	for i, dc := range []string{"large", "large", "large", "small", "small"} {
		members = append(members, ring.Member{ID: ring.NodeID(i + 1), Name: fmt.Sprint("n", i), DC: dc, Rack: "rack", Weight: 1})
	}
	r, _, err := ring.Build(nil, members, ring.Options{ClusterName: "kvstore", Partitions: 16, N: 5})
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range r.Members {
		if got := isNeededNearby(r, m); got != (m.DC == "small") {
			t.Errorf("a member of the %s data centre is needed: %v", m.DC, got)
		}
	}
}

func TestATroubleHasToLast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var f Referee
		for i, step := range []struct {
			after time.Duration
			found ring.NodeID
			want  bool
		}{{0, 1, false}, {patience, 2, false}, {patience, 2, true}, {time.Minute, 2, false}, {patience, 0, false}, {patience, 0, false}} {
			if time.Sleep(step.after); !f.beginReview() || f.confirm(step.found) != step.want {
				t.Errorf("step %d: want %v", i, step.want)
			}
		}
	})
}
