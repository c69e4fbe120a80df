package sequence

import (
	"math/rand/v2"
	"slices"
	"testing"

	"kvstore/cluster/ring"
)

func TestPlaceIsFirstOnceEarlierOnesHaveLeft(t *testing.T) {
	type entry struct {
		*Place
		set uint
	}
	var q Queues
	var all []entry
	random := rand.New(rand.NewPCG(1, 1))
	for step := 0; step < 5000 || len(all) > 0; step++ {
		if step < 5000 && random.IntN(8) >= len(all) {
			a, b := random.UintN(6), random.UintN(6)
			all = append(all, entry{q.Join([]ring.Token{ring.Token(a), ring.Token(b)}), 1<<a | 1<<b})
		} else {
			i := random.IntN(len(all))
			all[i].Leave()
			all[i].Leave()
			all = slices.Delete(all, i, i+1)
		}
		var earlier uint
		for i, e := range all {
			isFirst := false
			select {
			case <-e.First():
				isFirst = true
			default:
			}
			if isFirst != (e.set&earlier == 0) {
				t.Fatalf("step %d: place %d with the keys %b behind %b is first: %v", step, i, e.set, earlier, isFirst)
			}
			earlier |= e.set
		}
	}
	if len(q.byKey) != 0 {
		t.Errorf("%d queues remain", len(q.byKey))
	}
}
