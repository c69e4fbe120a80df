package evict

import (
	"math/rand/v2"
	"slices"
	"testing"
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
