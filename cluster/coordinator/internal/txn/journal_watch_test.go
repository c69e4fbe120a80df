package txn

import (
	"slices"
	"testing"

	"kvstore/cluster/owner/journal"
	"kvstore/cluster/ring"
)

func TestEntryOutsideItsRunIsFinishedByItself(t *testing.T) {
	run := journal.Run{ID: journal.ID{Node: 1, Number: 2}, Partitions: []ring.Partition{1, 3}}
	for _, c := range []struct {
		name    string
		in      ring.Partition
		effects string
		want    []ring.Partition
	}{
		{"listed", 3, "", run.Partitions},
		{"not listed", 4, "", []ring.Partition{4}},
		{"with effects, which only the whole run may commit", 4, "effects", run.Partitions},
	} {
		got := runOf(journal.Entry{Run: run, Effects: []byte(c.effects)}, c.in)
		if got.ID != run.ID || !slices.Equal(got.Partitions, c.want) {
			t.Errorf("%s: %v, want the partitions %v", c.name, got, c.want)
		}
	}
}
