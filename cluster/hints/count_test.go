package hints

import (
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/ring"
)

// Recounts take a small part of a node's time, however often counts are in doubt. A short recount
// runs at once.
func TestRecountsAreRare(t *testing.T) {
	for _, takes := range []time.Duration{0, 3 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			s := New(newMemory(), Options{})
			began, spent, counts := time.Now(), time.Duration(0), 0
			for time.Since(began) < time.Hour {
				s.Undo(7)
				if len(s.Doubtful()) > 0 {
					counts++
					s.BeginCount(7)
					time.Sleep(takes)
					s.EndCount(7, 5, 5, nil)
					spent += takes
				}
				time.Sleep(time.Second)
			}
			if takes == 0 && counts < 3600 || counts < 10 || spent > time.Since(began)/10 {
				t.Errorf("a count of %v was repeated %d times in an hour", takes, counts)
			}
		})
	}
}

// After a complete pass the target is recounted at once.
func TestRecountAfterPass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(newMemory(), Options{})
		s.BeginCount(7)
		time.Sleep(time.Second)
		s.EndCount(7, 1_000_000, 5, nil)
		s.Undo(7)
		if ids := s.Doubtful(); len(ids) > 0 {
			t.Errorf("counted again at once: %v", ids)
		}
		if s.Passed(7, time.Now()); len(s.Doubtful()) != 1 {
			t.Error("what is left is not counted")
		}
	})
}

// A hint whose existence only the disk knows is outstanding, even during a recount: its write must
// not be forgotten.
func TestOutstandingDuringRecount(t *testing.T) {
	m := newMemory()
	m.setCold(true)
	s := New(m, Options{})
	m.add(t, s, 7, "a", 10)
	check := func(when string) {
		t.Helper()
		if found, err := s.Outstanding(0, ring.TokenEnd); !found || err != nil || !s.HasHints(7) {
			t.Errorf("%s: outstanding %v, %v, owed %v", when, found, err, s.HasHints(7))
		}
	}
	check("not counted")
	s.BeginCount(7)
	check("being counted")
	s.EndCount(7, 1, 10, nil)
	check("counted")
}
