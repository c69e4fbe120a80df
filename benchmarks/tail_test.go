//go:build linux

package main

import (
	"slices"
	"testing"
	"time"
)

func TestPercentilesAreMediansWithTheRangeOfTheRounds(t *testing.T) {
	took := slices.Repeat([]time.Duration{time.Millisecond}, 6000)
	for i := range 30 {
		took[100+i] = 50 * time.Millisecond
	}
	for i := range 10 {
		took[3000+i] = 9 * time.Millisecond
	}
	if got, want := percentiles(took, 3), []string{"1.0", "1.0 (1.0–50.0)", "9.0 (1.0–50.0)"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
