package owner

import (
	"slices"
	"testing"
	"time"

	"kvstore/cluster/ring"
)

// A replica that was replaced may hold grants after the last ring of its transfer. A new term would fail them.
func TestLeadIsAskedOfAFormerPartner(t *testing.T) {
	const self, other, replaced = 1, 2, 3
	table, now := New(Options{Self: self}), time.Now()
	for i, partner := range []ring.NodeID{replaced, 0} {
		epoch := ring.Epoch(i + 1)
		table.Step(now, Event{Kind: Ring, Layout: &Layout{
			Epoch: epoch, Members: []ring.NodeID{self, other, replaced},
			Partitions: []Placement{{Replicas: []ring.NodeID{self, other}, Partner: partner, Since: epoch}},
		}})
	}
	table.Step(now, Event{Kind: Wanted, Waiter: 1})
	if asks := table.Step(now.Add(time.Second), Event{Kind: Timer}).Asks; !slices.ContainsFunc(asks, func(a Ask) bool { return a.Node == replaced }) {
		t.Errorf("asks %+v", asks)
	}
}
