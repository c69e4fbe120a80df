package tally

import (
	"fmt"
	"math"
	"testing"
)

func TestTheExample(t *testing.T) {
	if got := fmt.Sprintf("% x", (&Row{1: 3, 2: -1}).Append(nil, 5)); got != "05 06 06 01" {
		t.Error(got)
	}
}

// Any changes that decode give a table that encodes to itself, and that is zero without them.
func FuzzChanges(f *testing.F) {
	f.Add((&Row{-1, 3, Columns - 1: math.MinInt64}).Append([]byte{5, 6, 6, 1}, Slots-1))
	f.Add([]byte{5, 1, 0})
	f.Add([]byte{0x80, 0x80, 1, 2, 2})
	f.Fuzz(func(t *testing.T, changes []byte) {
		var a, b, sum Table
		if a.Apply(changes) != Valid(changes) || !b.Apply(a.Append(nil)) {
			t.Fatal("the decoders disagree")
		}
		sum.Add(&b)
		for slot := range Slots {
			var want, got Row
			a.AddTo(&want, slot)
			sum.AddTo(&got, slot)
			if got.Subtract(&want); got != (Row{}) {
				t.Fatalf("slot %d differs by %v", slot, got)
			}
		}
	})
}
