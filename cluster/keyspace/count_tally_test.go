package keyspace

import (
	"testing"

	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
)

func TestTally(t *testing.T) {
	const away = -1
	for name, c := range map[string]struct {
		majority int
		counts   []int64 // in the order of the preference list
		want     int64
	}{
		"a DEL is on its way to one replica":   {2, []int64{0, 1, 0}, 0},
		"a DEL is on its way to two of five":   {3, []int64{4, 5, 4, 6, 4}, 4},
		"a write is on its way to one replica": {2, []int64{1, 0, 1}, 1},
		"the first replica was away":           {2, []int64{3, 9, 9}, 9},
		"only the first replica has a write":   {2, []int64{1, 0, 0}, 1},
		"a replica is away":                    {2, []int64{away, 3, 9}, 9},
		"two replicas are away":                {2, []int64{away, away, 9}, 9},
		"writes need no majority":              {0, []int64{0, 0, 1}, 1},
	} {
		tally := tally{first: 1, majority: c.majority}
		for i, n := range c.counts {
			if n != away {
				tally.add(ring.NodeID(i+1), replica.Keys{Living: n, Expiring: n})
			}
		}
		if got := tally.result(); got != (replica.Keys{Living: c.want, Expiring: c.want}) {
			t.Errorf("%s: %+v, want %d", name, got, c.want)
		}
	}
}
