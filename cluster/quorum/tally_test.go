package quorum

import (
	"testing"

	"kvstore/cluster/op"
)

func TestOverlap(t *testing.T) {
	two := Placement{N: 6, Local: 0b000111, NumDCs: 2} // three replicas in each of two data centres
	one := Placement{N: 3, Local: 0b111, NumDCs: 1}
	for _, c := range []struct {
		p    *Placement
		r, w op.Level
		want bool
	}{
		{&one, op.Quorum, op.Quorum, true},
		{&one, op.One, op.Quorum, false},
		{&one, op.One, op.All, true},
		{&one, op.LocalQuorum, op.LocalQuorum, true},
		{&two, op.Quorum, op.Quorum, true},
		{&two, op.LocalQuorum, op.LocalQuorum, true},
		{&two, op.LocalQuorum, op.LocalOne, false},
		{&two, op.LocalQuorum, op.EachQuorum, true},
		{&two, op.LocalQuorum, op.Quorum, false}, // only one of the four acknowledgements may be local
		{&two, op.LocalOne, op.All, true},
		{&two, op.LocalOne, op.Quorum, false},
	} {
		if got := c.p.Overlap(c.r, c.w); got != c.want {
			t.Errorf("%v + %v of %d: %v", c.r, c.w, c.p.N, got)
		}
	}
}

func TestPairCountsAsOnePosition(t *testing.T) {
	p := Placement{N: 3, NumDCs: 1, Pair: Pair{replica: 0b010, partner: 0b1000}}
	for _, c := range []struct {
		level         op.Level
		ok, bad       uint64
		met, hopeless bool
	}{
		{op.Quorum, 0b0101, 0, true, false},
		{op.Quorum, 0b0011, 0, false, false},
		{op.Quorum, 0b1001, 0, false, false},
		{op.Quorum, 0b1011, 0, true, false},
		{op.Quorum, 0b1010, 0, false, false},
		{op.One, 0b1010, 0, true, false},
		{op.One, 0b1000, 0, false, false},
		{op.All, 0b0111, 0, false, false},
		{op.All, 0b1111, 0, true, false},
		{op.All, 0b0001, 0b1000, false, true},
		{op.Quorum, 0b0001, 0b1000, false, false},
		{op.Quorum, 0b0001, 0b1100, false, true},
	} {
		w, _ := NewWriteTally(c.level, &p)
		w.OK, w.Bad = c.ok, c.bad
		if w.Met() != c.met || w.Hopeless() != c.hopeless {
			t.Errorf("%v with %04b and without %04b: met %v, hopeless %v", c.level, c.ok, c.bad, w.Met(), w.Hopeless())
		}
		if r, _ := NewReadTally(c.level, &p); r.Pair != (Pair{}) {
			t.Error("the tally of a read has a pair")
		}
	}
}

func TestRelayedReplicasAreNotOrdered(t *testing.T) {
	p := Placement{DCs: [MaxGroups]uint64{0b00101, 0b01010, 0b10000}, NumDCs: 3}
	if got := p.orderedPositions(); got != 0b10101 {
		t.Errorf("%05b", got)
	}
}
