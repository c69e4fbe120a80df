package sim

import (
	"strings"
	"testing"
	"time"

	"kvstore/tests/need"
)

// Each transaction has a key of its own, and one that all share.
func TestSharedKeySharesRunsWhereverItIsNamed(t *testing.T) {
	need.Long(t)
	inElectorates(t, func(e *electorate, _ *machine) {
		e.net.Steady(oneWay)
		served := func(line, a, b string) int {
			c := &crowd{s: e.scene, lines: []string{strings.NewReplacer("ONE", a, "TWO", b).Replace(line)}}
			for i := range 50 {
				c.work(e.listen(i % e.c.Members))
			}
			e.runFor(500 * time.Millisecond)
			defer c.stop()
			return c.answered
		}
		for _, line := range []string{
			`eval "redis.call('set', KEYS[1], 1) return redis.call('set', KEYS[2], 1)" 2 ONE TWO`,
			"mset ONE 1 TWO 1",
		} {
			first, second := served(line, "total", "userJOB"), served(line, "userJOB", "total")
			if e.t.Logf("%.4s: %d with the shared key first, %d with it second", line, first, second); second < first*3/4 {
				e.t.Error("want at least three quarters")
			}
		}
	})
}
