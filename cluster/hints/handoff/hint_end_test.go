package handoff

import (
	"errors"
	"slices"
	"testing"

	"kvstore/cluster/hints"
	"kvstore/cluster/replica"
)

// A foreign record goes with its last hint, unless it was written since.
func TestAForeignRecordGoesWithItsLastHint(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	k := w.key("key", false)
	targets := w.replicas(k)
	w.store(k, object(t, "one"))
	w.missed(k, targets[0])
	w.missed(k, targets[1])
	w.missed(k, targets[1]) // once more: it is one hint
	p := w.ring.PartitionOf(k.Token)
	if out, err := w.Outstanding(p); err != nil || !out {
		t.Errorf("outstanding: %v, %v", out, err)
	}
	if got := w.CountOf(t.Context(), w.ring, k.DB, k.Name)[self]; got != 2 {
		t.Errorf("%d hints of the key", got)
	}
	late := w.arrived(k, targets[0])
	w.store(k, object(t, "newer"))
	w.missed(k, targets[0])
	host := host{w.Handoff}
	if ended, err := host.End([]hints.Done{late}); ended != 0 || err != nil {
		t.Errorf("it was written since: %d ended, %v", ended, err)
	}
	for i, target := range targets[:2] {
		if ended, err := host.End([]hints.Done{w.arrived(k, target)}); ended != 1 || err != nil {
			t.Fatalf("%d ended, %v", ended, err)
		}
		if holds := w.holds(k); holds != (i == 0) {
			t.Errorf("after %d hints ended the node holds the key: %v", i+1, holds)
		}
	}
	if out, err := w.Outstanding(p); err != nil || out || len(w.hints.Targets()) != 0 {
		t.Errorf("outstanding: %v, %v; hints for %v", out, err, w.hints.Targets())
	}
}

// The hint of a foreign record that does not decode ends. Its partition is marked for comparison,
// and the record goes.
func TestTheHintOfADamagedRecordEnds(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	k := w.key("key", false)
	target := w.replicas(k)[0]
	w.store(k, []byte("\xffno object"))
	w.missed(k, target)
	w.TakeMarked()
	page, _, err := w.hints.Page(target, nil, 10)
	if err != nil || len(page) != 1 {
		t.Fatalf("%d hints, %v", len(page), err)
	}
	host := host{w.Handoff}
	if _, err := host.AppendObject(nil, &page[0]); !errors.Is(err, hints.ErrLost) {
		t.Fatalf("read: %v", err)
	}
	if ended, err := host.End([]hints.Done{{Hint: page[0], Gone: true, Lost: true}}); ended != 1 || err != nil {
		t.Fatalf("%d ended, %v", ended, err)
	}
	if marked := w.TakeMarked(); !slices.Contains(marked, w.ring.PartitionOf(k.Token)) || w.holds(k) || len(w.hints.Targets()) != 0 {
		t.Errorf("marked %v, holds %v, hints for %v", marked, w.holds(k), w.hints.Targets())
	}
}

// The hint of a local copy ends without reading it while the target has missed nothing since.
// Otherwise the stored object has to be what the target got.
func TestAHintEndsWithoutReading(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	host := host{w.Handoff}
	own, other := w.key("own", true), w.key("other", true)
	target := w.replicas(own)[0]
	for _, c := range []struct {
		name   string
		stored []byte
		missed int // other keys, since the object was read
		ended  int
	}{
		{"nothing happened since", object(t, "one"), 0, 1},
		{"a change that the target got", object(t, "two"), 0, 1},
		{"a change, and the target missed something", object(t, "three"), 1, 0},
		{"unreadable, and nothing missed", []byte("\xffno object"), 0, 1},
	} {
		w.store(own, object(t, "one"))
		w.missed(own, target)
		d := w.arrived(own, target)
		w.store(own, c.stored)
		for range c.missed {
			w.missed(other, target)
		}
		if ended, err := host.End([]hints.Done{d}); ended != c.ended || err != nil {
			t.Errorf("%s: %d ended, %v", c.name, ended, err)
		}
		found, _, err := w.hints.Has(target, own)
		if found != (c.ended == 0) || err != nil {
			t.Errorf("%s: the hint is there: %v, %v", c.name, found, err)
		}
		for _, k := range []replica.Key{own, other} { // for the next case
			if found, _, _ := w.hints.Has(target, k); found {
				if _, err := w.db.Delete(hints.AppendKey(nil, target, k)); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
}
