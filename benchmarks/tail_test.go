//go:build linux

package main

import (
	"slices"
	"testing"
	"time"
)

func TestPercentilesHaveTheRangeOfTheRounds(t *testing.T) {
	took := slices.Repeat([]time.Duration{time.Millisecond}, 4000)
	for i := range 10 {
		took[3000+i] = 50 * time.Millisecond
	}
	if got, want := percentiles(took, 2), []string{"1.0", "1.0", "50.0 (1.0–50.0)"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
