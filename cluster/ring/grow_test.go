package ring

import (
	"errors"
	"slices"
	"testing"

	"kvstore/config/profile"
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
		{cluster(4, 1), 3, nil, 4},
		{cluster(5, 1), 3, nil, 8},
		{cluster(5, 1), 5, nil, 1},
		{inDCs(4, "east", "west"), 4, twoDCs, 1},
		{inDCs(4, "east", "east", "east", "west"), 4, twoDCs, 4},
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

func TestShardedRingGivesEachMemberPartitionsToLead(t *testing.T) {
	for size, want := range map[int]int{1: 8, 3: 8, 4: 8, 5: 16, 9: 32} {
		r, _ := mustBuild(t, nil, cluster(size, 1), Options{Follows: true, Profile: profile.RedisCluster})
		led := make(map[NodeID]int)
		for p := range Partition(r.Q) {
			led[r.Replicas(p)[0]]++
		}
		if r.Q != want || len(led) != size {
			t.Errorf("%d members have %d partitions, and %d of them lead some; want %d", size, r.Q, len(led), want)
		}
	}
	four := founded(t, 4, Options{Follows: true, Profile: profile.RedisCluster})
	if _, err := Join(four, cluster(5, 1)[4], true); err != (Outgrown{16}) {
		t.Errorf("a fifth member: %v", err)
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
		q      int
	}{
		"a join":           {three, func(r *Ring) (*Ring, error) { return Join(r, fourth, true) }, 4},
		"a reviewed plan":  {waiting, replan(AsOf{waiting.Epoch}, Commit{}), 4},
		"fewer replicas":   {three, replan(Replication{N: 2}), 8},
		"an empty cluster": {three, func(r *Ring) (*Ring, error) { next, _, err := Build(r, cluster(4, 1), Options{}); return next, err }, 4},
	} {
		r := c.r
		for r.Q < c.q {
			if _, err := c.change(r); err != (Outgrown{c.q}) {
				t.Fatalf("%s with %d partitions: %v", name, r.Q, err)
			}
			r = doubled(t, r)
		}
		if shown := must(t)(Grown(c.r, c.q)); !slices.Equal(shown.ids, r.ids) {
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

// joinGrown adds members to a ring, after the doublings that they ask for.
func joinGrown(t *testing.T, r *Ring, members ...Member) *Ring {
	t.Helper()
	_, err := JoinAll(r, members)
	if needs, ok := errors.AsType[Outgrown](err); ok {
		r = must(t)(Grown(r, needs.Q))
	}
	return finishAll(t, must(t)(JoinAll(r, members)))
}

func TestPartitionsDoubleAsFarAsEvenSharesNeed(t *testing.T) {
	want := map[int]int{4: 4, 5: 8, 6: 8, 7: 16, 10: 16, 12: 32, 30: 64}
	r := founded(t, 3, following)
	for _, m := range cluster(30, 1)[3:] {
		r = joinGrown(t, r, m)
		nodes, most := len(r.Members), 0
		for _, m := range r.Members {
			most = max(most, r.holdings(m.ID))
		}
		if q, isNamed := want[nodes]; isNamed && r.Q != q || 8*most*nodes > 9*r.Q*r.N {
			t.Errorf("%d nodes have %d partitions, want %d; the fullest has %d", nodes, r.Q, q, most)
		}
	}
}

func TestPartitionsFollowBeyond256(t *testing.T) {
	members := cluster(180, 1)
	earlier := must(t)(Grown(founded(t, 3, following), DefaultPartitions)) // as release 0.5.0 left it
	if q := must(t)(JoinAll(earlier, members[3:5])).Q; q != DefaultPartitions {
		t.Errorf("a ring of 256 partitions has %d after a join", q)
	}
	if _, err := JoinAll(earlier, members[3:]); err != (Outgrown{512}) {
		t.Errorf("180 nodes with 256 partitions: %v", err)
	}
}

func TestWeightsAndDeparturesDoubleNothing(t *testing.T) {
	r := founded(t, 8, following)
	for name, change := range map[string]Change{"a weight": Weight{ID: r.Members[0].ID, W: 0.3}, "a removal": Remove{ID: r.Members[0].ID}} {
		next, _ := mustReplan(t, r, change)
		if m, _ := finishAll(t, next).Sparse(); next.Q != 8 || m == nil {
			t.Errorf("after %s: %d partitions, and the advice to double names %v", name, next.Q, m)
		}
	}
	light := cluster(4, 1)[3]
	light.Weight = 0.01
	if q := joinGrown(t, founded(t, 3, following), light).Q; q > 16 {
		t.Errorf("a light node has doubled the partitions to %d", q)
	}
}

func TestRingTakesThousandsOfMembers(t *testing.T) {
	members := cluster(2049, 1)
	r, _ := mustBuild(t, nil, members[:2048], Options{Partitions: 2048})
	r = must(t)(Decode(must(t)(Join(r, members[2048], true)).Encode()))
	if fallbacks := r.Fallbacks(2047, nil); len(r.Members) != 2049 || len(r.Transfers) == 0 || len(fallbacks) == 0 {
		t.Errorf("%d members, %d transfers, fallbacks %v", len(r.Members), len(r.Transfers), fallbacks)
	}
}
