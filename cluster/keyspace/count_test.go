package keyspace

import (
	"slices"
	"testing"

	"kvstore/cluster/replica"
)

// INFO gets such an answer from each node.
func TestCountsOfAllDatabasesAreBrief(t *testing.T) {
	const pieces, db = 128, 15
	counts := slices.Repeat([]replica.Keys{{Living: 10_000}}, pieces)
	counts[7] = replica.Keys{Living: 1 << 40, Expiring: 3, Left: 1.5}
	answer := appendBriefly(nil, db, counts)
	all, err := decodeAll(answer, pieces)
	if want := append(make([]replica.Keys, db*pieces), counts...); err != nil || !slices.Equal(all, want) || len(answer) > 4*pieces {
		t.Errorf("%d bytes give %v, %v", len(answer), all, err)
	}
	for _, bad := range [][]byte{answer[:len(answer)-1], appendBriefly(nil, replica.Databases, counts)} {
		if _, err := decodeAll(bad, pieces); err == nil {
			t.Errorf("%x is accepted", bad)
		}
	}
}
