package txn

import "testing"

func TestPlanCommit(t *testing.T) {
	// strict makes a run write several strict keys.
	strict := func(s shape) shape {
		s.effect, s.severalKeys, s.mayJournal = strictEffect, true, true
		s.hasStrict = s.hasKeys
		return s
	}
	for _, c := range []struct {
		name string
		run  shape
		want commitPlan
	}{
		{"default mode", shape{effect: plainEffect, severalKeys: true, mayJournal: true}, directHere},
		{"default mode on two nodes", shape{place: underClaims, effect: plainEffect, severalKeys: true, mayJournal: true, remotes: 1, voters: 1}, directEverywhere},
		{"one strict key", shape{effect: strictEffect, mayJournal: true, hasStrict: true, allStrict: true}, directHere},
		{"strict key is only read", shape{effect: plainEffect, severalKeys: true, mayJournal: true, hasStrict: true}, directHere},
		{"strict keys without replicas", strict(shape{allStrict: true}), directHere},

		{"strict keys", strict(shape{hasKeys: true, allStrict: true}), journalHere},
		{"other branch has no steps", strict(shape{place: underClaims, hasKeys: true, allStrict: true, remotes: 1}), journalHere},
		{"all keys at another node", strict(shape{place: underClaims, strictRun: true, remotes: 1, voters: 1}), journalThere},
		{"keys here and there", strict(shape{place: underClaims, strictRun: true, hasKeys: true, remotes: 1, voters: 1}), journalEverywhere},
		{"keys at two other nodes", strict(shape{place: underClaims, strictRun: true, remotes: 2, voters: 2}), journalEverywhere},
		{"some keys are not strict", strict(shape{hasKeys: true}), rerunStrict},
		{"keys there may not be strict", strict(shape{place: underClaims, allStrict: true, remotes: 1, voters: 1}), rerunStrict},

		{"too large for the journal", shape{place: underClaims, effect: strictEffect, severalKeys: true, remotes: 1, voters: 1}, directEverywhere},

		{"discarded", shape{discarded: true, effect: plainEffect}, discard},
		{"discarded with strict keys", strict(shape{discarded: true, hasKeys: true}), rerunDetached},
		{"discarded under claims", shape{place: underClaims, discarded: true}, confirmDiscarded},

		{"told to commit", strict(shape{place: toldToCommit, hasKeys: true, allStrict: true}), directHere},
		{"told to use the journal", shape{place: toldToJournal}, journalHere},
	} {
		if got := planCommit(c.run); got != c.want {
			t.Errorf("%s: plan %d, want %d", c.name, got, c.want)
		}
	}
}
