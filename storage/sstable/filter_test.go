package sstable

import (
	"encoding/hex"
	"testing"

	layout "kvstore/storage/key"
)

func TestFilterTellsPagesOfOneTokenApart(t *testing.T) {
	if keyHash(layout.AppendPage(nil, 7, 1, 1)) == keyHash(layout.AppendPage(nil, 7, 1, 2)) {
		t.Error("two pages have one hash")
	}
}

// TestFilterKeepsItsBytes compares filters with those that released tables hold, and reads them.
func TestFilterKeepsItsBytes(t *testing.T) {
	hash := func(i int) uint64 { return tokenHash(uint64(i) << 40) }
	for _, c := range []struct {
		keys, bitsPerKey int
		passing          int // of the first 100,000 hashes
		stored           string
	}{
		{0, 10, 100000, "0000000000000000"},
		{3, 0, 100000, "0000000000000000"},
		{5, 1, 1011, "0100000001000000" +
			"01000000200000000000000000000000000000000000100000000000000008000000000000000000000000000000000000000000000000000000000000000004"},
		{20, 4, 601, "0100000002000000" +
			"05208820200000a020000108000001000002004000001800004000010008080000084010802000200002000000040080c0000002000000202008000004001004"},
		{60, 10, 116, "0200000006000000" +
			"6b35481d2805aaa06300b3400086420804420051140e8835140180411028803014608d05a40c20200cc034daa50c00abc080064290404222a20266484c353015" +
			"d515c43808004021021087d8040223008049b4843008d16310c42a0f058908a9929860d44aa240205a63a4245885093c020b344b01228c2304a9236202320400"},
		{30, 20, 30, "0200000007000000" +
			"09310808200588802100024000a241080442005010066830044300410220901014600100800c202000400048850f00a3c0000400906040222200204044051005" +
			"c515842800000021020081980200010040490404000058270044020100180829948860540a2240285262822010014004000b1003012088210489016202322400"},
	} {
		var hashes []uint64
		for i := range c.keys {
			hashes = append(hashes, hash(i))
		}
		if got := hex.EncodeToString(appendFilter(nil, hashes, c.bitsPerKey)); got != c.stored {
			t.Errorf("%d keys of %d bits:\n got %s\nwant %s", c.keys, c.bitsPerKey, got, c.stored)
		}
		var empty blockBuilder
		stored, _ := hex.DecodeString(c.stored)
		p, ok := parsePartition(empty.finish(stored))
		passing := 0
		for i := range 100_000 {
			if p.mayHave(hash(i)) {
				passing++
			} else if i < c.keys {
				t.Errorf("%d keys of %d bits: key %d is missing", c.keys, c.bitsPerKey, i)
			}
		}
		if !ok || passing != c.passing {
			t.Errorf("%d keys of %d bits: parsed %v, %d hashes pass, want %d", c.keys, c.bitsPerKey, ok, passing, c.passing)
		}
		if n := testing.AllocsPerRun(100, func() { p.mayHave(hash(1)) }); n != 0 {
			t.Errorf("a lookup makes %v allocations", n)
		}
	}
}
