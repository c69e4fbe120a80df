package ring

import (
	"slices"
	"testing"
)

// checkPreferredFirst checks that a member is first wherever it is a replica, and that further rings keep all lists.
func checkPreferredFirst(t *testing.T, r *Ring, id NodeID) {
	t.Helper()
	for p := range Partition(r.Q) {
		if slices.Index(r.Replicas(p), id) > 0 {
			t.Fatalf("partition %d has %v", p, r.Replicas(p))
		}
	}
	next := must(t)(Renew(must(t)(Decode(r.Encode()))))
	if !slices.Equal(next.ids, r.ids) || !slices.Equal(next.Preferred, r.Preferred) {
		t.Fatal("the next ring has another order")
	}
}

func TestPreferMovesNoData(t *testing.T) {
	for _, members := range []int{1, 3, 4, 9} {
		before := founded(t, members, Options{})
		id := before.Members[members-1].ID
		r, plan := mustReplan(t, before, Prefer{IDs: []NodeID{id}})
		checkPreferredFirst(t, r, id)
		if len(r.Transfers) > 0 || len(plan.Notes) != 1 {
			t.Errorf("%d transfers, notes %q", len(r.Transfers), plan.Notes)
		}
		for p := range Partition(r.Q) {
			if len(r.Missing(before, r.Replicas(p)[0])) > 0 || members == 3 && !slices.Equal(r.Replicas(p), r.PrimaryOrder()) {
				t.Fatalf("partition %d: %v after %v", p, r.Replicas(p), before.Replicas(p))
			}
		}
		if again, _ := mustReplan(t, r, Prefer{IDs: []NodeID{id}}); again != r {
			t.Error("the same order is a change")
		}
		r, _ = mustReplan(t, r, Prefer{})
		checkBalanced(t, r)
	}
}

func TestPreferenceOutlastsOtherChanges(t *testing.T) {
	r := founded(t, 5, Options{})
	one, two := r.Members[3].ID, r.Members[1].ID
	r, _ = mustReplan(t, r, Prefer{IDs: []NodeID{one, two}}, Weight{two, 3})
	r = finishAll(t, r)
	checkPreferredFirst(t, r, one)
	built := first(Build(r, slices.Delete(slices.Clone(r.Members), 3, 4), Options{}))
	checkPreferredFirst(t, built, two)
	r, _ = mustReplan(t, r, Decommission{one})
	checkPreferredFirst(t, finishAll(t, r), two)
}

func TestPreferRefuses(t *testing.T) {
	r := founded(t, 3, Options{})
	for _, ids := range [][]NodeID{{999}, {r.Members[0].ID, r.Members[0].ID}} {
		if _, _, err := Replan(r, Prefer{IDs: ids}); err == nil {
			t.Errorf("%v is accepted", ids)
		}
	}
}

func TestLocalPrimariesOutlastOtherChanges(t *testing.T) {
	before := founded(t, 4, Options{})
	r, plan := mustReplan(t, before, Prefer{Local: true})
	if len(r.Transfers) > 0 || len(plan.Notes) != 1 || !slices.Equal(r.ids, before.ids) {
		t.Errorf("%d transfers, notes %q", len(r.Transfers), plan.Notes)
	}
	r, _ = mustReplan(t, must(t)(Decode(r.Encode())), Decommission{r.Members[0].ID})
	if r = finishAll(t, r); !r.LocalPrimaries || !first(Build(r, r.Members, Options{})).LocalPrimaries {
		t.Error("the choice is lost")
	}
	if r, _ = mustReplan(t, r, Prefer{}); r.LocalPrimaries || r.Encode()[len(codecMagic)] == 9 {
		t.Error("the choice stays")
	}
}
