package hlc

import (
	"testing"
	"testing/synctest"
	"time"
)

// machine is a clock whose physical time a test can step.
type machine struct {
	*Clock
	ahead      time.Duration
	isDisputed bool
	reserved   Timestamp
}

func newMachine() *machine {
	m := new(machine)
	m.Clock = New(Options{
		Now:      func() time.Time { return time.Now().Add(m.ahead) },
		Disputed: func(_, _ time.Time) bool { return m.isDisputed },
		Reserve:  func(upTo Timestamp) error { m.reserved = upTo; return nil },
	})
	return m
}

func (m *machine) expectLead(t *testing.T, want time.Duration) Timestamp {
	t.Helper()
	at, err := m.Now()
	if got := time.Until(at.Time()); err != nil || got != want {
		t.Errorf("a timestamp is %v ahead, want %v: %v", got, want, err)
	}
	return at
}

func TestDisputedStepLeavesNoTrace(t *testing.T) {
	for _, step := range []time.Duration{time.Hour, -time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			m := newMachine()
			m.ahead, m.isDisputed = step, true
			if _, err := m.Now(); err != ErrDisputed || m.Review() != ErrDisputed {
				t.Errorf("after a step of %v: %v", step, err)
			}
			if m.Observe(FromTime(time.Now().Add(time.Hour))) == nil {
				t.Error("the wrong time of another node is taken")
			}
			if m.Extend() != nil || time.Until(m.reserved.Time()) != DefaultWindow {
				t.Errorf("reserved until %v", m.reserved.Time())
			}
			m.ahead = 0
			m.expectLead(t, 0)
		})
	}
}

func TestClocksGoOnSlowlyAfterAStepBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, other := newMachine(), newMachine()
		m.ahead = time.Hour
		m.expectLead(t, time.Hour)
		m.ahead = 0
		first := m.expectLead(t, time.Hour)
		if other.Observe(first) == nil {
			t.Error("a node that does not follow takes the timestamp")
		}
		other.Follow(m.Present(time.Now()))
		time.Sleep(time.Hour)
		if age, then := other.Age(first, time.Now()), other.Ago(time.Hour); age != time.Hour || then.Millis() != first.Millis() {
			t.Errorf("%v is %v old, and the time was %v", first, age, then)
		}
		if err := other.Observe(m.expectLead(t, time.Hour/2)); err != nil {
			t.Error(err)
		}
		time.Sleep(2 * time.Hour)
		m.expectLead(t, 0)
		other.expectLead(t, 0)
	})
}
