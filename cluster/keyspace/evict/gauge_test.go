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

// look is what a node with a limit of 100 bytes sees after some time, and what it must report.
type look struct {
	after    time.Duration
	keys     int64
	reclaims bool
	excess   int64
	room     Room
}

func TestGauge(t *testing.T) {
	const moment = time.Millisecond
	for name, c := range map[string]struct {
		policy Policy
		looks  []look
	}{
		"pressed from above 90 down to 85": {AllKeysLRU, []look{
			{0, 90, false, 0, Free}, {0, 91, false, 6, Free}, {0, 86, false, 1, Free}, {0, 85, false, 0, Free}, {0, 89, false, 0, Free}}},
		"writes wait while a full node gets emptier": {AllKeysLRU, []look{
			{0, 103, false, 18, Soon}, {stuckAfter, 102, false, 17, Soon}, {stuckAfter, 100, false, 15, Soon}, {0, 99, false, 14, Free}}},
		"they are refused while it does not": {VolatileLRU, []look{
			{0, 101, false, 16, Soon}, {stuckAfter, 101, false, 16, Soon}, {moment, 101, false, 16, Full}, {0, 100, false, 15, Soon}}},
		"without eviction they do not wait": {NoEviction, []look{{0, 99, false, 14, Free}, {0, 100, false, 15, Full}}},
		"they wait for the disk for a while": {AllKeysLRU, []look{
			{0, 10, true, 0, Soon}, {reclaimWithin, 10, true, 0, Free}, {0, 10, false, 0, Free}, {moment, 10, true, 0, Soon}}},
	} {
		var g gauge
		now := time.Now()
		for i, l := range c.looks {
			now = now.Add(l.after)
			if r := g.measure(Limit{Bytes: 100, Policy: c.policy}, size{keys: l.keys}, l.reclaims, now); r.excess != l.excess || r.room != l.room {
				t.Errorf("%s, look %d: excess %d, room %d", name, i, r.excess, r.room)
			}
		}
	}
}

func TestNodeWithoutALimitIsFree(t *testing.T) {
	var g gauge
	if r := g.measure(Limit{Policy: AllKeysLRU}, size{1 << 40, 1 << 40}, false, time.Now()); r.excess != 0 || r.matters() {
		t.Errorf("%+v", r)
	}
}
