package load

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"kvstore/cluster/hints"
	"kvstore/cluster/internal/work"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc"
	"kvstore/cluster/rpc/call"
	"kvstore/cluster/rpc/wire"
	"kvstore/cluster/vclock/hlc"
)

// told is a transport that notes which method each node was told.
type told struct{ methods sync.Map }

func (t *told) Send(to ring.NodeID, _ rpc.Class, m *wire.Message) error {
	t.methods.Store(to, call.Method(m.Method))
	return rpc.ErrUnreachable
}
func (t *told) Call(context.Context, string, *wire.Message) (*wire.Message, error) {
	return nil, rpc.ErrUnreachable
}
func (t *told) Connected(ring.NodeID) bool { return false }
func (t *told) Speaks(ring.NodeID) uint16  { return 0 }

// requests are those of a node without clients.
type requests struct{ strained, slow bool }

func (r *requests) Busy() bool           { return false }
func (r *requests) Waiting() int         { return 0 }
func (r *requests) Strained() bool       { return r.strained }
func (r *requests) SetStrained(yes bool) { r.strained = yes }
func (r *requests) SlowDisk() bool       { return r.slow }
func (r *requests) SetSlowDisk(yes bool) { r.slow = yes }

// newMeter returns the meter of node 1 of four, which has one co-replica.
func newMeter(t *testing.T) (m *Meter, others *told, recovered *int) {
	var members []ring.Member
	for id := ring.NodeID(1); id <= 4; id++ {
		members = append(members, ring.Member{ID: id, Name: id.String(), Weight: 1, DC: "dc", Rack: "rack"})
	}
	r, _, err := ring.Build(nil, members, ring.Options{ClusterID: 1, Partitions: 2, N: 2})
	if err != nil {
		t.Fatal(err)
	}
	current := func() *ring.Ring { return r }
	w := work.NewGroup(func() {})
	t.Cleanup(func() { w.Cancel(); w.Wait() })
	others, recovered = &told{}, new(int)
	calls := call.New(call.Options{Self: 1, Clock: hlc.New(hlc.Options{}), Ring: current, Name: ring.NodeID.String, EndTurn: func() {}, Work: w})
	calls.SetTransport(others)
	return New(Options{
		Self: 1, Ring: current, Requests: &requests{}, Total: func() uint64 { return 0 }, Pressed: func() bool { return false },
		Recovered: func() { *recovered++ }, Calls: calls, Work: w, Logger: zerolog.Nop(),
	}), others, recovered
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

// A node that measures much too late tells the members that use it, until measurements are in time.
func TestAStrainedNodeSaysSo(t *testing.T) {
	m, others, recovered := newMeter(t)
	m.last = time.Now().Add(-time.Hour)
	if m.Measure(); !m.Strained() {
		t.Error("it goes on as before")
	}
	expectTold := func(when string, want ...ring.NodeID) {
		t.Helper()
		for id := ring.NodeID(1); id <= 4; id++ {
			if method, told := others.methods.LoadAndDelete(id); told != slices.Contains(want, id) || told && method != call.Strained {
				t.Errorf("%s, node %d was told: %v, by method %v", when, id, told, method)
			}
		}
	}
	expectTold("without requests")
	near, asker := m.o.Ring().CoReplicas(1)[0], ring.NodeID(2)
	if near == asker {
		asker++
	}
	m.Asked(asker)
	m.o.Work.Wait()
	expectTold("after a request", asker)
	m.last, m.o.Total = time.Now().Add(-time.Minute), func() uint64 { return 1000 }
	m.Measure()
	expectTold("with requests", near, asker)
	m.last = time.Now().Add(time.Hour) // the next measurement is in time, however busy the machine
	if m.Measure(); !m.Strained() {
		t.Error("it recovers at once")
	}
	m.until, m.last = time.Now().Add(-time.Second), time.Now().Add(time.Hour)
	if m.Measure(); m.Strained() || !m.Starved() || *recovered != 1 {
		t.Errorf("strained: %v, starved: %v, and recovered %d times", m.Strained(), m.Starved(), *recovered)
	}
	m.until, m.last = time.Now().Add(-starvedFor), time.Now().Add(time.Hour)
	if m.Measure(); m.Starved() {
		t.Error("it stays starved")
	}
}

// The busier a node is, the fewer hints it takes, and the more it spares its clients.
func TestTheLoadSlowsOtherWork(t *testing.T) {
	m, _, _ := newMeter(t)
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
