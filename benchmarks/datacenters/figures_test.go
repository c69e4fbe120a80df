//go:build linux

package main

import "testing"

func TestTableHasTheMedianAndTheRangeOfTheRounds(t *testing.T) {
	var all figures
	for _, round := range [][2]float64{{3, 0}, {1, 7}, {1.5, 0}} {
		all.record("lag", round[0], 1)
		all.record("failed", round[1], 0)
	}
	const want = "| figure | median (min–max) |\n|---|---:|\n| lag | 1.5 (1.0–3.0) |\n| failed | 0 (0–7) |\n"
	if got := all.table().Markdown(); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}
