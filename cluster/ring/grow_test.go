package ring

import (
	"errors"
	"slices"
	"testing"
)

var following = Options{Follows: true, OnePrimary: true}

func TestFollowingRingBeginsWithOnePartition(t *testing.T) {
	twoDCs := []DCReplicas{{"east", 2}, {"west", 2}}
	for _, c := range []struct {
		members []Member
		n       int
		perDC   []DCReplicas
		want    int
	}{
		{cluster(1, 1), 3, nil, 1},
		{inDCs(3, "a", "b", "c"), 3, nil, 1},
		{cluster(4, 1), 3, nil, 256},
		{cluster(5, 1), 5, nil, 1},
		{inDCs(4, "east", "west"), 4, twoDCs, 1},
		{inDCs(4, "east", "east", "east", "west"), 4, twoDCs, 256},
	} {
		r, _ := mustBuild(t, nil, c.members, Options{Follows: true, OnePrimary: true, N: c.n, PerDC: c.perDC})
		if r = must(t)(Decode(r.Encode())); r.Q != c.want || !r.Follows {
			t.Errorf("%d members with %s: %d partitions, want %d", len(c.members), ReplicationText(c.n, c.perDC), r.Q, c.want)
		}
		checkPreferredFirst(t, r, r.PrimaryOrder()[0])
		if m, _ := r.Sparse(); m != nil {
			t.Errorf("%s has too few of %d partitions", m.Name, r.Q)
		}
	}
}

func TestChangesThatDivideTheDataNeedDoublings(t *testing.T) {
	three, fourth := founded(t, 3, following), cluster(4, 1)[3]
	waiting := must(t)(Join(three, fourth, false))
	replan := func(changes ...Change) func(*Ring) (*Ring, error) {
		return func(r *Ring) (*Ring, error) {
			next, _, err := Replan(r, changes...)
			return next, err
		}
	}
	for name, c := range map[string]struct {
		r      *Ring
		change func(*Ring) (*Ring, error)
	}{
		"a join":           {three, func(r *Ring) (*Ring, error) { return Join(r, fourth, true) }},
		"a reviewed plan":  {waiting, replan(AsOf{waiting.Epoch}, Commit{})},
		"fewer replicas":   {three, replan(Replication{N: 2})},
		"an empty cluster": {three, func(r *Ring) (*Ring, error) { next, _, err := Build(r, cluster(4, 1), Options{}); return next, err }},
	} {
		r := c.r
		for r.Q < DefaultPartitions {
			if _, err := c.change(r); !errors.Is(err, ErrOutgrown) {
				t.Fatalf("%s with %d partitions: %v", name, r.Q, err)
			}
			r = doubled(t, r)
		}
		if shown := must(t)(Grown(c.r)); !slices.Equal(shown.ids, r.ids) {
			t.Errorf("%s: the plan shows other partitions than the doublings make", name)
		}
		r = finishAll(t, must(t)(c.change(r)))
		if m, _ := r.Sparse(); m != nil || !r.Follows {
			t.Errorf("%s: %v has few partitions, or the ring has lost its flag", name, m)
		}
		checkPreferredFirst(t, r, r.PrimaryOrder()[0])
	}
	if _, err := Join(founded(t, 3, Options{Partitions: 1}), fourth, true); err != nil {
		t.Errorf("a fixed number of partitions: %v", err)
	}
}

func TestReplacementKeepsOnePartitionAndThePreference(t *testing.T) {
	r, fourth := founded(t, 3, following), cluster(4, 1)[3]
	old := r.PrimaryOrder()[0]
	r, _ = mustReplan(t, must(t)(Join(r, fourth, false)), Replace{Old: old, New: fourth.ID})
	if r = must(t)(Retire(finishAll(t, r), old)); r.Q != 1 {
		t.Fatalf("%d partitions", r.Q)
	}
	checkPreferredFirst(t, doubled(t, doubled(t, r)), fourth.ID)
}

func TestOnePrimaryOfAnExistingRing(t *testing.T) {
	before := founded(t, 3, Options{})
	r := must(t)(SetOnePrimary(before, true))
	checkPreferredFirst(t, r, before.Replicas(0)[0])
	other := r.PrimaryOrder()[2]
	named, _ := mustReplan(t, r, Prefer{IDs: []NodeID{other}, Local: true})
	if checkPreferredFirst(t, named, other); !must(t)(Decode(named.Encode())).LocalPrimaries {
		t.Error("the encoding loses the local primaries")
	}
	r = must(t)(SetOnePrimary(r, false))
	if checkBalanced(t, r); r.Encode()[len(codecMagic)] == 10 {
		t.Error("the ring keeps the new version")
	}
}
