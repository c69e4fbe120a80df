package collection

import (
	"math"
	"testing"

	"github.com/cespare/xxhash/v2"

	"kvstore/cluster/vclock"
)

func hashOf(name []byte) uint32 { return uint32(xxhash.Sum64(name) >> 32) }

// scanAsReleased is Scan of release 0.4.0.
func scanAsReleased(c *Copy, cursor uint64, count int, fn func(Element)) uint64 {
	if cursor > math.MaxUint32 {
		return 0
	}
	return uint64(c.scanPage(uint32(cursor), count, fn, func(last, hash uint32) bool { return hash != last }))
}

// withMarkedHashes returns a set of n members, and some more whose hashes look like short cursors. For each of those,
// a further member begins the group that this cursor would name.
func withMarkedHashes(t *testing.T, n int) (s *stored, members int) {
	s = newStored(t)
	s.run(vclock.TypeSet, func(c *Copy) {
		groups, i := map[uint32]bool{}, 0
		for ; len(groups) < 8; i++ {
			hash := hashOf(number(i))
			if hasMark(hash) {
				groups[hash>>markBits] = true
			}
			if i < n || hasMark(hash) {
				c.Put(number(i), nil)
			}
		}
		for found := 0; found < 3; i++ {
			if group := hashOf(number(i)) >> groupBits; groups[group] {
				c.Put(number(i), nil)
				delete(groups, group)
				found++
			}
		}
		members = c.Len()
	})
	return s, members
}

func TestCursorsFitAnIntAndSurviveAnUpgrade(t *testing.T) {
	s, members := withMarkedHashes(t, 300)
	for name, isReleased := range map[string]func(page int) bool{
		"no older node":           func(int) bool { return false },
		"after the first page":    func(page int) bool { return page == 0 },
		"in the middle":           func(page int) bool { return page < 30 },
		"one page late":           func(page int) bool { return page == 35 },
		"in turns, older first":   func(page int) bool { return page%2 == 0 },
		"in turns, this first":    func(page int) bool { return page%2 == 1 },
		"back to the older nodes": func(page int) bool { return page > 20 },
	} {
		for _, count := range []int{1, 7} {
			seen, calls, metReleased := map[string]bool{}, 0, false
			note := func(e Element) { seen[string(e.Name)], calls = true, calls+1 }
			for cursor, page := uint64(0), 0; cursor != 0 || page == 0; page++ {
				s.run(vclock.TypeSet, func(c *Copy) {
					if metReleased = metReleased || isReleased(page); isReleased(page) {
						cursor = scanAsReleased(c, cursor, count, note)
					} else {
						cursor = c.Scan(cursor, count, note)
					}
				})
				if cursor > math.MaxInt32 && !metReleased || page > 2*members {
					t.Fatalf("%s, COUNT %d: page %d has the cursor %d", name, count, page, cursor)
				}
			}
			if len(seen) != members || calls != members && !metReleased {
				t.Errorf("%s, COUNT %d: %d of %d members, in %d elements", name, count, len(seen), members, calls)
			}
		}
	}
}
