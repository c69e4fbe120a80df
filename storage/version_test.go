package storage

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"testing"

	"kvstore/storage/sstable"
)

// TestFindTable compares the search by prefixes with a linear search. The tables' bounds often
// share prefixes, and some are shorter than a prefix.
func TestFindTable(t *testing.T) {
	r := rand.New(rand.NewPCG(12, 12))
	key := func() []byte {
		k := binary.BigEndian.AppendUint64(nil, uint64(r.IntN(6))<<56)
		return append(k[:1+r.IntN(8)], byte(r.IntN(4)), byte(r.IntN(4)))
	}
	for range 500 {
		bound := make([][]byte, 2*r.IntN(8))
		for i := range bound {
			bound[i] = key()
		}
		slices.SortFunc(bound, bytes.Compare)
		if bound = slices.CompactFunc(bound, bytes.Equal); len(bound)%2 == 1 {
			bound = bound[1:]
		}
		var byLevel [levels + 1][]*table
		for pair := range slices.Chunk(bound, 2) {
			t := &table{reader: new(sstable.Reader)}
			t.Smallest, t.Largest = pair[0], pair[1]
			byLevel[1] = append(byLevel[1], t)
		}
		v := newVersion(byLevel, 0)
		for range 100 {
			k := key()
			var want *table
			for _, t := range byLevel[1] {
				if t.mayHold(k) {
					want = t
				}
			}
			if got := v.find(1, k); got != want {
				t.Fatalf("key %x among %x: %v, want %v", k, bound, got, want)
			}
			token := binary.BigEndian.Uint64(append(k, 0, 0, 0, 0, 0, 0)[:8])
			if near := v.findNear(1, token); want != nil && near == nil {
				t.Fatalf("key %x among %x is near no table", k, bound)
			}
		}
		if v.find(2, key()) != nil || v.findNear(2, 1) != nil {
			t.Fatal("find returned a table in an empty level")
		}
	}
}
