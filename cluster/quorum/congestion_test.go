package quorum

import (
	"testing"
	"time"

	"kvstore/cluster/ring"
)

func TestCongestionNeedsMostPeersLate(t *testing.T) {
	const now, late = time.Minute, 80 * time.Millisecond
	for name, row := range map[string]struct {
		distance, since time.Duration
		late, down      int // of four peers
		want            bool
	}{
		"half are late":            {late: 2},
		"most are late":            {late: 3, want: true},
		"most living ones are":     {late: 2, down: 1, want: true},
		"they were late long ago":  {late: 4, since: congestedFor},
		"their distance is enough": {late: 4, distance: late / 2},
	} {
		v := &View{}
		for i := range 4 {
			p := NewPeer(ring.NodeID(i + 1))
			if p.Pong(now, row.distance, 0); i < row.late {
				p.NoteAnswer(now, late)
			}
			if v.Peers = append(v.Peers, p); i < 4-row.down {
				p.SetReach(Up)
			}
		}
		if got := v.IsCongested(now + row.since); got != row.want {
			t.Errorf("%s: congested is %v", name, got)
		}
	}
}
