package costs

import (
	"slices"
	"strings"
	"testing"
)

func TestDifferences(t *testing.T) {
	cost := Cost{14.0 / 3, 3, 1, 0, 1000, 0}
	pinned, err := Parse(Table{{"SET, strict, a node down", cost}}.String())
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		column int
		value  float64
		want   string
	}{
		{Messages, 14.0 / 3, ""},
		{Messages, 14.0/3 + 1.0/Round, "messages have grown from 4.67 to 4.75"},
		{Records, 2, "records have shrunk from 3 to 2"},
		{RoundTrips, 1.5, "round trips have grown from 1 to 1.5"},
		{Runs, 1, "runs have grown from 0 to 1"},
		{LogBytes, 1019, ""},
		{LogBytes, 981, ""},
		{LogBytes, 1021, "bytes of log have grown from 1000 to 1021"},
		{LogBytes, 979, "bytes of log have shrunk from 1000 to 979"},
		{Allocations, 1.0 / Round, ""},
		{Allocations, 1.0 / Nodes, "allocations have grown from 0 to 0.33"},
	} {
		measured := Table{{pinned[0].Name, cost}}
		measured[0].Cost[c.column] = c.value
		if got := strings.Join(Differences(pinned, measured), "; "); strings.TrimPrefix(got, "SET, strict, a node down: ") != c.want {
			t.Errorf("%q, want %q", got, c.want)
		}
	}
	if Differences(pinned, slices.Concat(pinned, Table{{"GET", cost}})) == nil {
		t.Error("a row that is not pinned passes")
	}
}
