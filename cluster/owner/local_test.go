package owner

import (
	"testing"
	"time"

	"kvstore/cluster/ring"
)

// withLocals returns a settled table of node 1. Node 2 is in its data centre, and nodes 3 and 4 are not.
func withLocals(now time.Time) *Table {
	table := New(Options{Self: 1})
	table.Step(now, Event{Kind: Ring, Layout: localLayout(1, true)})
	for _, id := range []ring.NodeID{2, 3, 4} {
		table.Step(now, Event{Kind: Prompt, Node: id})
	}
	table.Step(now, Event{Kind: Compared, Count: uint32(table.Disturbances(0))})
	return table
}

func localLayout(epoch ring.Epoch, hasLocals bool) *Layout {
	all := []ring.NodeID{3, 1, 4, 2}
	l := &Layout{Epoch: epoch, Members: all, Partitions: []Placement{{Replicas: all, Since: epoch}}}
	if hasLocals {
		l.Locals = []Placement{{Replicas: []ring.NodeID{1, 2}, Since: epoch}}
	}
	return l
}

func TestLocalLeadNeedsOnlyItsDataCentre(t *testing.T) {
	now := time.Now()
	table := withLocals(now)
	table.Step(now, Event{Kind: Wanted, Partition: Local(0), Waiter: 1})
	asks := table.Step(now, Event{Kind: Timer}).Asks
	if len(asks) != 1 || asks[0].Node != 2 {
		t.Fatalf("asks %+v", asks)
	}
	table.Step(now, Event{Kind: Answered, Node: 2, Request: &asks[0].Request, Answers: []Answer{Unused}})
	table.Step(now, Event{Kind: PeerLost, Node: 3})
	var local, global Grant
	if need := table.Admit(&local, Local(0), Intent{Depends: true}); need != Nothing {
		t.Errorf("the local lead needs %v", need)
	}
	if need := table.Admit(&global, 0, Intent{Depends: true}); need != GetLead {
		t.Errorf("the partition needs %v", need)
	}
}

func TestTrustOfALocalLead(t *testing.T) {
	for name, c := range map[string]struct {
		event         Event
		local, global Trust
	}{
		"a distant replica is lost": {Event{Kind: PeerLost, Node: 3}, Settled, Unsettled},
		"a near replica is lost":    {Event{Kind: PeerLost, Node: 2}, Unsettled, Unsettled},
		"a replica is stale":        {Event{Kind: Stale}, Unsettled, Unsettled},
		"the copy is emptied":       {Event{Kind: Emptied}, Unsettled, Lacking},
		"local leads end":           {Event{Kind: Ring, Layout: localLayout(2, false)}, Inherited, Inherited},
	} {
		table := withLocals(time.Now())
		table.Step(time.Now(), c.event)
		if local, global := table.Trust(Local(0)), table.Trust(0); local != c.local || global != c.global {
			t.Errorf("%s: %v and %v", name, local, global)
		}
	}
}
