package pipeline

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// TestParkedCalls compares the table with a list.
func TestParkedCalls(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	for range 200 {
		var u parkedCalls
		var list []*call
		most := 1 + r.IntN(500)
		for range 2000 {
			hash := uint64(r.IntN(40)) << 8
			if r.IntN(2) == 0 && len(list) < most {
				c := &call{hash: hash}
				u.add(c)
				list = append(list, c)
			} else if len(list) > 0 {
				i := r.IntN(len(list))
				u.remove(list[i])
				list = slices.Delete(list, i, i+1)
			}
			var want *call
			for _, c := range list {
				if c.hash == hash {
					want = c
				}
			}
			if got := u.latest(hash); got != want {
				t.Fatalf("latest of %d among %d: %p, want %p", hash, len(list), got, want)
			}
		}
		for _, c := range list {
			u.remove(c)
		}
		if u.n != 0 || len(u.buckets) > maxIdleBuckets {
			t.Fatalf("%d left, %d buckets kept", u.n, len(u.buckets))
		}
	}
}
