package replica

import (
	"math/rand/v2"
	"testing"

	"kvstore/cluster/ring"
)

func TestSlotSumsMatchModel(t *testing.T) {
	const span = 4 * slotsPerGroup
	random, sums, model := rand.New(rand.NewPCG(1, 1)), new(slotSums), make([]int64, ring.Slots)
	draw := func() ring.Slot { return ring.Slot(ring.Slots - 1 - random.IntN(span)) }
	for range 5000 {
		if slot, n := draw(), random.Int64N(200)-100; random.IntN(2) == 0 {
			sums.add(slot, n)
			model[slot] += n
		} else {
			sums.set(slot, n)
			model[slot] = n
		}
		first, last, want := draw(), draw(), int64(0)
		for slot := first; slot <= last; slot++ {
			want += model[slot]
		}
		if got := sums.sum(first, last); got != want {
			t.Fatalf("slots %d to %d: %d, want %d", first, last, got, want)
		}
	}
}
