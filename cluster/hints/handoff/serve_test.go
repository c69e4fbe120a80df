package handoff

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/hints"
	"kvstore/cluster/internal/pace"
	"kvstore/cluster/replica"
)

// The sender drops the hints of what the answer calls held, and with them maybe the only copy.
func TestOnlyMergedObjectsCountAsHeld(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	items := []hints.Item{
		{Key: w.key("merged", true), Object: object(t, "v")},
		{Key: w.key("failed", true), Object: []byte{0xff}},
		{Key: w.key("foreign", false), Object: object(t, "v")},
	}
	var batch []byte
	for i := range items {
		batch = hints.AppendItem(batch, &items[i])
	}
	answer, err := w.serveBatch(t.Context(), batch, false)
	if err != nil {
		t.Fatal(err)
	}
	want := []bool{true, false, false}
	if a, err := hints.DecodeAnswer(answer, len(items)); err != nil || !slices.Equal(a.Held, want) {
		t.Errorf("held: %v, want %v; %v", a.Held, want, err)
	}
	for i, it := range items {
		if w.holds(it.Key) != want[i] {
			t.Errorf("%s is stored: %v", it.Key.Name, !want[i])
		}
	}
}

func TestNothingIsHeldBeforeTheLogHasIt(t *testing.T) {
	t.Parallel()
	failure := errors.New("the log has failed")
	w := newWorld(t, func(o *Options) { o.Commit = func() error { return failure } })
	batch := hints.AppendItem(nil, &hints.Item{Key: w.key("key", true), Object: object(t, "v")})
	if answer, err := w.serveBatch(t.Context(), batch, false); !errors.Is(err, failure) {
		t.Errorf("answer %x, %v", answer, err)
	}
}

// slowMerges take workOfAMerge each.
type slowMerges struct{ *world }

const workOfAMerge = 5 * time.Microsecond

func (slowMerges) Merge(_ replica.Key, _ []byte, done func(error)) {
	time.Sleep(workOfAMerge)
	done(nil)
}

func TestATargetSparesItsClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const keys, work = 256, 256 * workOfAMerge
		timeBeside := func(l pace.Load) time.Duration {
			w := newWorld(t, func(o *Options) { o.Pacer = pace.New(func() pace.Load { return l }, 1) })
			w.SetRequests(slowMerges{w})
			item, began := hints.AppendItem(nil, &hints.Item{Key: w.key("key", true), Object: object(t, "v")}), time.Now()
			if _, err := w.serveBatch(t.Context(), slices.Repeat(item, keys), false); err != nil {
				t.Fatal(err)
			}
			return time.Since(began)
		}
		if idle, busy := timeBeside(pace.Load{}), timeBeside(pace.Load{Requests: 1000}); idle > work || busy < 7*work {
			t.Errorf("%v of work took %v without clients, and %v with them", work, idle, busy)
		}
	})
}
