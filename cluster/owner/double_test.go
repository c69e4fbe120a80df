package owner

import (
	"slices"
	"testing"
	"time"

	"kvstore/cluster/ring"
)

// leading returns a table that has the lead of the only partition, and a grant that is held.
func leading(t *testing.T, now time.Time) (*Table, *Grant) {
	table, g := New(Options{Self: 1}), new(Grant)
	table.Step(now, ringOfSize(1))
	table.Step(now, Event{Kind: Wanted})
	ask := table.Step(now, Event{Kind: Timer}).Asks[0]
	table.Step(now, Event{Kind: Answered, Node: 2, Request: &ask.Request, Answers: []Answer{Unused}})
	if table.Admit(g, 0, Intent{Depends: true}); !g.IsHeld() {
		t.Fatal("the operation has no grant")
	}
	return table, g
}

// ringOfSize returns a ring whose epoch is its number of partitions.
func ringOfSize(q int) Event {
	place := Placement{Replicas: []ring.NodeID{1, 2}, Since: ring.Epoch(q)}
	return Event{Kind: Ring, Layout: &Layout{Epoch: ring.Epoch(q), Members: place.Replicas, Partitions: slices.Repeat([]Placement{place}, q)}}
}

func askedFor(table *Table, now time.Time, epoch ring.Epoch, p ring.Partition) Answer {
	return table.Step(now, Event{Kind: Asked, Node: 2, Request: &Request{Epoch: epoch, Partitions: []ring.Partition{p}}}).Answers[0]
}

func TestHalvesWaitForTheGrantsOfTheWhole(t *testing.T) {
	now := time.Now()
	table, g := leading(t, now)
	table.AddArriving(0, 1)
	table.Step(now, ringOfSize(2))
	table.Step(now, ringOfSize(4))
	if askedFor(table, now, 4, 3) != Later || table.Check(g) != HandedOver || !table.HasHolds() || table.IsWhole(3) {
		t.Fatal("the upper half does not wait for what has begun before the doublings")
	}
	table.AddArriving(0, -1)
	table.Release(g)
	if askedFor(table, now, 4, 3) != Used || table.Check(g) != Lost || !table.IsWhole(3) {
		t.Error("the upper half is not given up afterwards")
	}
}

func TestNodeThatMissesADoublingGivesUpTheWhole(t *testing.T) {
	now := time.Now()
	table, g := leading(t, now)
	table.Release(g)
	now = now.Add(time.Second)
	for _, p := range []ring.Partition{1, 0} {
		answer := askedFor(table, now, 2, p)
		if _, held := table.Lead(0); held || answer != Used {
			t.Errorf("half %d: the answer is %d, and the lead is held: %v", p, answer, held)
		}
	}
}
