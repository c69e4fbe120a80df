package handoff

import (
	"errors"
	"slices"
	"testing"

	"kvstore/cluster/hints"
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
