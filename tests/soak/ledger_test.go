package soak

import (
	"errors"
	"testing"
)

func TestLedger(t *testing.T) {
	// Jobs 1 and 3 are acknowledged. Job 2 is in doubt.
	for _, c := range []struct {
		name          string
		delivered     []int
		exact, sloppy bool // whether the ledger accepts it
	}{
		{"all", []int{1, 2, 3}, true, true},
		{"without the doubtful job", []int{1, 3}, true, true},
		{"the doubtful job late", []int{1, 3, 2}, true, true},
		{"out of order", []int{3, 1}, false, true},
		{"a repeat", []int{1, 1, 3}, false, true},
		{"the doubtful job twice", []int{1, 2, 2, 3}, false, true},
		{"many repeats", []int{1, 1, 1, 1, 1, 3}, false, false},
		{"a loss", []int{1, 2}, false, false},
		{"an invention", []int{1, 3, 4}, false, false},
	} {
		for exact, accepted := range map[bool]bool{true: c.exact, false: c.sloppy} {
			l := newLedger(exact)
			l.add(true)
			l.add(false)
			l.add(true)
			var err error
			for _, job := range c.delivered {
				err = errors.Join(err, l.deliver(job))
			}
			if err = errors.Join(err, l.close()); (err == nil) != accepted {
				t.Errorf("%s, exact=%v: %v", c.name, exact, err)
			}
		}
	}
}
