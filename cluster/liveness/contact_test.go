package liveness

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

func TestContactAfter(t *testing.T) {
	for _, c := range []struct {
		silence, lostAfter time.Duration
		want               Contact
	}{
		{0, LostAfter, Heard},
		{QuietAfter - 1, LostAfter, Heard},
		{QuietAfter, LostAfter, Quiet},
		{LostAfter - 1, LostAfter, Quiet},
		{LostAfter, LostAfter, Lost},
		{QuietAfter, LongLostAfter, Quiet}, // patience delays only the verdict
		{LongLostAfter - 1, LongLostAfter, Quiet},
		{LongLostAfter, LongLostAfter, Lost},
	} {
		if got := ContactAfter(c.silence, c.lostAfter); got != c.want {
			t.Errorf("silent for %v of %v: %v, want %v", c.silence, c.lostAfter, got, c.want)
		}
	}
}

// Callers compare contacts to find the better one.
func TestContactsGoFromTheWorstToTheBest(t *testing.T) {
	contacts := []Contact{Fit, Lost, Heard, Quiet}
	if slices.Sort(contacts); fmt.Sprint(contacts) != "[lost quiet heard fit]" {
		t.Errorf("the order is %v", contacts)
	}
}

// Nodes of other releases read these numbers.
func TestNumbersOfSupportStay(t *testing.T) {
	if got := []Support{Withdrawn, Short, Long}; !slices.Equal(got, []Support{1, 2, 3}) {
		t.Errorf("the numbers are %v", got)
	}
}

// This is the example of the package comment.
func Example() {
	const pause = time.Second
	for silence, before := time.Duration(0), Heard; silence <= pause; silence += time.Millisecond {
		if contact := ContactAfter(silence, LostAfter); contact != before {
			fmt.Printf("after %v, A finds B %v\n", silence, contact)
			before = contact
		}
	}
	fmt.Printf("B gives up its leads after a gap of %v\n", LapseAfter)
	// Output:
	// after 250ms, A finds B quiet
	// after 750ms, A finds B lost
	// B gives up its leads after a gap of 600ms
}
