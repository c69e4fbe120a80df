//go:build invariants

package vary

import (
	"strings"
	"testing"
)

func TestSeedsChooseEachValueAndSaySo(t *testing.T) {
	const seeds, value = 200, 1 << 20
	defer Set(0)
	chosen := map[string]int{}
	for seed := range uint64(seeds) {
		Set(seed)
		note := func(name string, varies bool) {
			if varies != strings.Contains(Describe(seed), " "+name+"=") || varies && seed == 0 {
				t.Errorf("%s varies: %v, with %s", name, varies, Describe(seed))
			}
			if varies {
				chosen[name]++
			}
		}
		for i, row := range thresholds {
			note(row.name, Threshold(i).Or(value) != value)
		}
		for i, name := range fastPaths {
			outcomes := map[bool]bool{}
			for range 64 {
				outcomes[FastPath(i).IsSkipped()] = true
			}
			note(name, len(outcomes) == 2)
		}
	}
	if len(chosen) != len(thresholds)+len(fastPaths) || chosen[""] > 0 {
		t.Errorf("some are never chosen, or have no name: %v", chosen)
	}
}
