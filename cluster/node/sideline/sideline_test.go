package sideline

import (
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/ring"
)

func TestOnlyTheCauseOfAllTroubleIsDisconnected(t *testing.T) {
	full, filling := condition{Refuses: true, Lacks: true}, condition{Lacks: true}
	cut := func(from ...ring.NodeID) condition { return condition{Unreached: from} }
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
