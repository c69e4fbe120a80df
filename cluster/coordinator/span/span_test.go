package span

import (
	"fmt"
	"testing"
	"time"

	"kvstore/cluster/ring"
)

func TestCountsAgreeWithTheRing(t *testing.T) {
	for q := 1; q <= 4096; q *= 8 {
		r, _, err := ring.Build(nil, []ring.Member{{ID: 1, Weight: 1}}, ring.Options{Partitions: q})
		if err != nil {
			t.Fatal(err)
		}
		var c Census
		var want uint64
		for i := range 500 {
			a, b := ring.TokenOf(0, fmt.Append(nil, "{", i, "}a")), ring.TokenOf(0, fmt.Append(nil, "{", i/2*2, "}b"))
			if c.Note(time.Now(), []ring.Token{a, b}, c.Weigh()); r.PartitionOf(a) != r.PartitionOf(b) {
				want++
			}
		}
		recent := c.Recent(time.Now())
		counts, ok := Decode(recent.Append(nil))
		if spanning, all := counts.Spanning(q); !ok || spanning != want || all != 500 {
			t.Errorf("%d of %d span %d partitions, want %d of 500", spanning, all, q, want)
		}
	}
}

func TestSamplesStandForAllUntilTheyAreOld(t *testing.T) {
	var c Census
	now := time.Now()
	for i := range 100_000 {
		if weight := c.Weigh(); weight > 0 {
			c.Note(now, []ring.Token{0, ring.TokenEnd - 1}[:1+i%2], weight)
		}
	}
	counts := c.Recent(now.Add(period))
	if spanning, all := counts.Spanning(2); spanning/1000 != 49 && spanning/1000 != 50 || (all+500)/1000 != 100 {
		t.Errorf("%d of %d span partitions, want half of 100,000", spanning, all)
	}
	if counts = c.Recent(now.Add(2 * period)); counts != (Counts{}) {
		t.Errorf("after an hour: %v", counts)
	}
}
