package consensus

import (
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/ring"
	"kvstore/tests/need"
)

func TestRingsTravelAsDeltas(t *testing.T) {
	need.Long(t)
	const members, away = 60, 20
	for name, c := range map[string]struct {
		missed    int // rings, by the first nodes
		proposer  ring.NodeID
		perMember [2]float64 // the least and the most bytes, in rings
	}{
		"all have the base":             {0, members, [2]float64{0, 0.2}},
		"members are one ring behind":   {1, members, [2]float64{0, 0.3}},
		"members are five rings behind": {5, members, [2]float64{0, 0.3}},
		"the proposer is behind":        {5, 1, [2]float64{0, 0.4}},
		"their ring is forgotten":       {12, members, [2]float64{0.3, 2}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := newCluster(t, members)
				// The bytes depend on which messages overtake others. Distinct delays decide that, not the scheduler.
				h.setBefore(func(_, to ring.NodeID, _ *Request) error {
					time.Sleep(time.Millisecond + time.Duration(to*to))
					return nil
				})
				renew := func(by ring.NodeID) *ring.Ring {
					r, err := h.nodes[by].proposer.Change(t.Context(), ring.Renew)
					if err != nil {
						t.Fatal(err)
					}
					time.Sleep(time.Second)
					return r
				}
				h.setDown(renew(members).Voters()[:away]...)
				for range c.missed {
					renew(members)
				}
				h.setDown()
				h.bytes.Store(0)
				r := renew(c.proposer)
				for _, id := range r.Voters() {
					if got := h.nodes[id].ring(); got.Hash() != r.Hash() {
						t.Errorf("node %v has epoch %d, want %d", id, got.Epoch, r.Epoch)
					}
				}
				if got := float64(h.bytes.Load()) / members / float64(len(r.Encode())); got < c.perMember[0] || got > c.perMember[1] {
					t.Errorf("%.2f rings for each member, want %v", got, c.perMember)
				}
			})
		})
	}
}
