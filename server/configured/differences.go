package configured

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// mostTitles bounds the entries that are named for one file.
const mostTitles = 5

// Differences has a sentence for each file, flag or variable that differs from what is in force, as the node has
// last read it. It is up to reviewEvery old.
func (k *Keeper) Differences() []string { return *k.differences.Load() }

func (k *Keeper) listDifferences() {
	k.mu.Lock()
	defer k.mu.Unlock()
	digests := [2]uint64{k.o.Registry.Digest(), k.o.Settings.Digest()}
	if digests == k.listed {
		return
	}
	k.listed = digests
	titles := map[string][]string{}
	for _, e := range k.entries {
		if e.place != "" && !e.stored.changedAt().IsZero() && !e.stored.isInForce() {
			titles[e.place] = append(titles[e.place], e.title)
		}
	}
	var list []string
	for _, place := range slices.Sorted(maps.Keys(titles)) {
		named := titles[place]
		if more := len(named) - mostTitles; more > 0 {
			named = append(named[:mostTitles], fmt.Sprintf("and %d more", more))
		}
		list = append(list, fmt.Sprintf("%s differs from what is in force: %s", place, strings.Join(named, ", ")))
	}
	k.differences.Store(&list)
}
