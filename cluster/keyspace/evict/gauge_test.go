package evict

import (
	"testing"
	"time"
)

// A backlog causes no evictions. Beyond the spare room it holds up writes, and then has them refused.
func TestBacklogIsBounded(t *testing.T) {
	const percent = 10 << 20
	var g gauge
	l, now := Limit{Bytes: 100 * percent, Policy: AllKeysLRU}, time.Now()
	for i, step := range []struct {
		after   time.Duration
		backlog int64
		sheds   bool
		room    Room
	}{
		{0, 19, false, Free}, {time.Hour, 21, true, Free}, {time.Hour, 36, true, Free}, {time.Second, 39, true, Soon},
		{shedWithin, 39, true, Full}, {time.Second, 38, true, Soon}, {time.Second, 5, false, Free},
	} {
		s := size{88 * percent, step.backlog * percent}
		now = now.Add(step.after)
		if r := g.measure(l, s, false, now); r.excess != 0 || r.room != step.room || s.needsShedding(l) != step.sheds {
			t.Errorf("step %d: %+v, sheds: %v", i, r, s.needsShedding(l))
		}
	}
}
