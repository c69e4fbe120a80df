package evict

import (
	"math/rand/v2"
	"slices"
	"testing"

	"kvstore/cluster/replica"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

// Two partitions get equally many keys. The hand visits one three times while it visits the other twice.
func TestPartitionsKeepEqualSizes(t *testing.T) {
	var h hand
	var keys [2][]candidate
	random, now := rand.New(rand.NewPCG(1, 1)), int64(0)
	for range 3000 {
		for len(keys[0])+len(keys[1]) < 2000 {
			now++
			keys[now%2] = append(keys[now%2], candidate{lastUse: now})
		}
		p := &keys[0]
		if often := 3 * len(keys[0]); random.IntN(often+2*len(keys[1])) >= often {
			p = &keys[1]
		}
		random.Shuffle(len(*p), func(i, j int) { (*p)[i], (*p)[j] = (*p)[j], (*p)[i] })
		*p = slices.Delete(*p, 0, len(h.take((*p)[:sampleKeys], now)))
	}
	if a, b := len(keys[0]), len(keys[1]); a < b*8/10 {
		t.Errorf("the partitions hold %d and %d keys", a, b)
	}
}

func TestHandTakesTheOldest(t *testing.T) {
	const now = 1000
	for name, c := range map[string]struct {
		usualAge       float64
		lastUses, want []int64
	}{
		"nothing of nothing":                    {0, nil, nil},
		"a quarter":                             {0, []int64{8, 2, 7, 5, 1, 6, 3, 4}, []int64{1, 2}},
		"one key if all are younger than usual": {5 * now, []int64{8, 2, 7, 5, 1, 6, 3, 4}, []int64{1}},
		"all expired values":                    {0, []int64{0, 9, 0, 0}, []int64{0, 0, 0}},
	} {
		var sample []candidate
		for _, at := range c.lastUses {
			sample = append(sample, candidate{lastUse: at})
		}
		var got []int64
		for _, taken := range (&hand{usualAge: c.usualAge}).take(sample, now) {
			got = append(got, taken.lastUse)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}

func TestPolicies(t *testing.T) {
	heads := []replica.Head{{}, {Deadline: 1}, {Deadline: 1, Deleted: true}}
	for name, want := range map[string][]bool{
		"noeviction": {false, false, false}, "allkeys-lru": {true, true, false}, "volatile-lru": {false, true, false}, "unknown": {false, false, false},
	} {
		for i, head := range heads {
			if got := ParsePolicy(name).allows(&head); got != want[i] {
				t.Errorf("%s allows %+v: %v", name, head, got)
			}
		}
	}
}

func TestLastUseIsAWriteOrACommand(t *testing.T) {
	const now, written = 6400 * stampUnit, 100 * stampUnit
	for name, c := range map[string]struct{ used, deadline, want int64 }{
		"never used":                   {0, 0, written},
		"used before the write":        {written / 2, 0, written},
		"used after it":                {2 * written, 0, 2 * written},
		"expired":                      {2 * written, now - 2*expiryMargin.Milliseconds(), 0},
		"expired by this node's clock": {0, now - 1, written},
	} {
		u := newUses(0)
		head := replica.Head{Key: replica.Key{Token: 77}, Newest: vclock.Dot{Time: hlc.FromMillis(written)}, Deadline: c.deadline}
		u.stamp(head.Key.Token, c.used)
		if got := candidateOf(&head, u, now).lastUse; got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
}

func TestJournalIsNoKeyToEvict(t *testing.T) {
	if !AllKeysLRU.allows(&replica.Head{}) || AllKeysLRU.allows(&replica.Head{Key: replica.Key{DB: replica.Journals}}) {
		t.Error("the policy does not tell journals from keys")
	}
}
