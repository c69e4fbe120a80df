package ring

import "testing"

func TestARackThatHoldsAQuorumNeedlessly(t *testing.T) {
	for _, c := range []struct {
		before, after string // the rack of each member
		o             Options
		isCrowded     bool
	}{
		{"abcabc", "abcabc", Options{N: 3}, false},
		{"abcabc", "bcabca", Options{N: 3}, false},
		{"abcabc", "aabbcc", Options{N: 3}, true},
		{"abcabc", "aabbcc", Options{N: 3, PerDC: []DCReplicas{{"dc1", 3}}}, true},
		{"aaaaaa", "aaaabc", Options{N: 3}, true},
		{"abab", "aabb", Options{N: 2}, true},
		{"abcabc", "aaabbb", Options{N: 3}, false}, // one of two racks has a quorum anyway
		{"abc", "aab", Options{N: 3}, false},
		{"abcabc", "aaaaaa", Options{N: 3}, false},
		{"abcabc", "aabbcc", Options{N: 1}, false},
		{"abcdeabcde", "aabbccddee", Options{N: 5}, false}, // two of five are no quorum
	} {
		members := cluster(len(c.before), 1)
		for i := range members {
			members[i].DC, members[i].Rack = "dc1", c.before[i:i+1]
		}
		c.o.ClusterID, c.o.ClusterName, c.o.Partitions = 1, "test", 64
		r, _ := mustBuild(t, nil, members, c.o)
		for i, m := range members {
			var err error
			m.Rack = c.after[i : i+1]
			if r, err = Incarnate(r, m.ID, m.Incarnation, m); err != nil {
				t.Fatal(err)
			}
		}
		if rack, partitions := r.Crowded(); (partitions > 0) != c.isCrowded {
			t.Errorf("%+v: %q has %d partitions", c, rack, partitions)
		}
		d := first(Replan(r)).draft()
		d.lists, d.Transfers = d.listsAfter(), nil
		mended, err := d.seal()
		if err != nil {
			t.Fatal(err)
		}
		if rack, partitions := mended.Crowded(); partitions > 0 {
			t.Errorf("%+v: after a plan, %q has %d partitions", c, rack, partitions)
		}
	}
}
