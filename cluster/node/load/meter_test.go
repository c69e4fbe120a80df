package load

import (
	"testing"
	"time"

	"github.com/rs/zerolog"

	"kvstore/cluster/hints"
	"kvstore/cluster/liveness"
)

// requests are those of a node without clients.
type requests struct{ strained bool }

func (r *requests) Waiting() int         { return 0 }
func (r *requests) Strained() bool       { return r.strained }
func (r *requests) SetStrained(yes bool) { r.strained = yes }

func newMeter() *Meter {
	return New(Options{Requests: &requests{}, Total: func() uint64 { return 0 }, Pressed: func() bool { return false }, Logger: zerolog.Nop()})
}

func TestALateMeasurementIsNoticed(t *testing.T) {
	var m Meter
	now := time.Unix(1000, 0)
	for i, c := range []struct {
		passed time.Duration
		total  uint64
		late   time.Duration // of this measurement
		shown  time.Duration
		rate   float64
	}{
		{0, 100, 0, 0, 0},
		{Interval, 600, 0, 0, 2000},
		{Interval + 400*time.Millisecond, 600, 400 * time.Millisecond, 400 * time.Millisecond, 0},
		{Interval, 850, 0, 200 * time.Millisecond, 1000},
		{Interval - time.Millisecond, 850, 0, 100 * time.Millisecond, 0},
	} {
		now = now.Add(c.passed)
		late := m.note(now, c.total)
		if got := m.Now(); late != c.late || got.Late != c.shown || got.Requests != c.rate {
			t.Errorf("measurement %d: late %v, shown %+v", i, late, got)
		}
	}
}

// A node that measures much too late is strained, until measurements are in time.
func TestAStrainedNodeSaysSo(t *testing.T) {
	m := newMeter()
	m.last = time.Now().Add(-time.Hour)
	if m.Measure(); !m.Strained() {
		t.Error("it goes on as before")
	}
	m.last = time.Now().Add(time.Hour) // the next measurement is in time, however busy the machine
	if m.Measure(); !m.Strained() {
		t.Error("it recovers at once")
	}
	m.until, m.last = time.Now().Add(-time.Second), time.Now().Add(time.Hour)
	if m.Measure(); m.Strained() || !m.Starved() {
		t.Errorf("strained: %v, starved: %v", m.Strained(), m.Starved())
	}
	m.until, m.last = time.Now().Add(-liveness.StarvedFor), time.Now().Add(time.Hour)
	if m.Measure(); m.Starved() {
		t.Error("it stays starved")
	}
}

// The busier a node is, the fewer hints it takes, and the more it spares its clients.
func TestTheLoadSlowsOtherWork(t *testing.T) {
	m := newMeter()
	before := hints.Grant{Window: 1 << 10}
	for _, c := range []struct {
		name          string
		requests      int64
		late          time.Duration
		clients, busy bool
	}{
		{"idle", 0, 0, false, false},
		{"with clients", 1000, 0, true, false},
		{"late", 1000, time.Minute, true, true},
	} {
		m.requests.Store(c.requests)
		m.late.Store(int64(c.late))
		grant := hints.GrantFor(m.Now(), 20)
		if grant.Window >= before.Window || (grant.Pause >= time.Millisecond) != c.busy {
			t.Errorf("%s: it grants %+v after %+v", c.name, grant, before)
		}
		before = grant
		if m.Clients() != c.clients || m.Now().Busy() != c.busy {
			t.Errorf("%s: clients %v, busy %v", c.name, m.Clients(), m.Now().Busy())
		}
	}
}
