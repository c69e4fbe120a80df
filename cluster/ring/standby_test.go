package ring

import "testing"

func TestStandbyTakesThePlaceOfTheNextMemberToGo(t *testing.T) {
	three, fourth := founded(t, 3, following), cluster(4, 1)[3]
	held := must(t)(Join(three, fourth, false))
	fourth.Standby = true
	waiting := must(t)(Decode(must(t)(Join(three, fourth, false)).Encode()))
	old := three.Members[0]
	living, dead := UseStandbys{func(NodeID) bool { return true }}, UseStandbys{func(NodeID) bool { return false }}
	for name, c := range map[string]struct {
		r       *Ring
		changes []Change
		want    State
	}{
		"a removal":           {waiting, []Change{Remove{ID: old.ID}, living}, Active},
		"a decommission":      {waiting, []Change{Decommission{old.ID}, living}, Active},
		"a weight":            {waiting, []Change{Weight{old.ID, 2}, living}, Joining},
		"a dead standby":      {waiting, []Change{Remove{ID: old.ID}, dead}, Joining},
		"a node that is held": {held, []Change{Remove{ID: old.ID}, living}, Joining},
	} {
		r, _ := mustReplan(t, c.r, c.changes...)
		r = finishAll(t, r)
		if m := r.Member(fourth.ID); r.Q != 1 || m.State != c.want || r.Holds(0, m.ID) != (c.want == Active) {
			t.Errorf("%s: the node is %v, and the list of %d partitions is %v", name, m.State, r.Q, r.Replicas(0))
		}
		if c.want == Active && r.Encode()[len(codecMagic)] != 10 {
			t.Errorf("%s: the ring keeps the version of standbys", name)
		}
	}
	if removed, _ := mustReplan(t, waiting, Remove{ID: old.ID}); waiting.HadMember(old.Name) || !removed.HadMember(old.Name) {
		t.Error("the ring does not know a former member by its name")
	}
}

func TestStandbyStaysInItsDataCentre(t *testing.T) {
	members := inDCs(5, "east", "west")
	r, _ := mustBuild(t, nil, members[:4], Options{Follows: true, PerDC: []DCReplicas{{"east", 2}, {"west", 2}}})
	standby := members[4]
	standby.Standby = true
	r = must(t)(Join(r, standby, false))
	for _, old := range members[:4] {
		next, _ := mustReplan(t, r, Remove{ID: old.ID}, UseStandbys{func(NodeID) bool { return true }})
		if isUsed := next.Member(standby.ID).State == Active; isUsed != (old.DC == standby.DC) {
			t.Errorf("a standby in %s takes the place of a member in %s: %v", standby.DC, old.DC, isUsed)
		}
	}
}
