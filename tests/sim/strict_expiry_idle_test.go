package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"kvstore/tests/need"
)

// More clients wait for expiring keys than a window admits, and than queries run at a time.
func TestWaitsForExpiryHoldUpNoOtherKey(t *testing.T) {
	need.Long(t)
	const clients = 200
	for _, rows := range [][]string{
		{"get # -> nil"},
		{"del #; get # -> nil"},
		{"multi; del #; exec -> 0"},
		{"del # -> 0", "get # -> nil", "del # -> 0", "mget # none -> nil nil"},
	} {
		keys := clients / len(rows)
		set := fmt.Sprintf(`eval "for i = 0, %d do redis.call('set', '{k}' .. i, 1, 'px', 4000) end" 0 -> nil`, keys)
		afterFailover(t, tolerated, append(times(20, 0, "set {k}gone# 1 px 3500 -> OK"), set), func(s manyKeys, others []int) {
			s.runFor(time.Second - tolerated + 20*time.Millisecond)
			for i := range clients {
				row := strings.ReplaceAll(rows[i/keys], "#", fmt.Sprint("{k}", i%keys))
				for _, m := range others {
					s.expectBetween(m, row, tolerated/2, 2*tolerated)
				}
			}
			s.runFor(50 * time.Millisecond)
			for i := range 20 {
				s.expectBetween(others[i%2], "set {k}free 1 -> OK", 0, 20*time.Millisecond)
				s.expectBetween(others[i%2], "get {k}none -> nil", 0, 20*time.Millisecond)
				s.expectBetween(others[i%2], fmt.Sprintf("get {k}gone%d -> nil", i), 0, 20*time.Millisecond) // a query
				s.runFor(10 * time.Millisecond)
			}
			s.runFor(time.Second)
		})
	}
}
