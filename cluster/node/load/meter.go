// Package load measures how busy a node is. Every part that has to know asks the Meter.
//
//	question                                                 asked by                        answer
//	does work that no client waits for have to slow down?    pace                            Now
//	are there clients worth sparing?                         transfer                        Clients
//	does the node get too little processor time?             other nodes, operators          Strained
//	is the disk slow?                                        other nodes, operators          SlowDisk
//	why does the node answer late?                           health                          DiskWait, Work, BusyFor
//	how much can the disk take?                              the plan of the ring, reports   Room
//
// One goroutine of the node calls Measure and MeasureDisk every Interval. All other methods may be
// called concurrently.
//
// A node that is strained, or whose disk is slow, tells the members that use it (call.Strained, whose
// body is the node's id, 8 bytes, big endian): its co-replicas, and others in reply to their first
// request (Asked). They make another node the soft primary, and ask this one last. A node without
// requests tells no node of its strain, because a cluster that is short of processor time would only
// get more work.
package load

import (
	"context"
	"encoding/binary"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"kvstore/cluster/internal/pace"
	"kvstore/cluster/internal/work"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage"
)

// Requests is what serves the requests on keys; see coordinator.Coordinator and its State.
type Requests interface {
	Busy() bool
	Waiting() int
	Strained() bool
	SetStrained(yes bool)
	SlowDisk() bool
	SetSlowDisk(yes bool)
}

// Options configure a Meter. All fields are required but SyncAlways, CPUTime and BusyFor.
type Options struct {
	Self     ring.NodeID
	Ring     func() *ring.Ring
	Requests Requests
	// Total returns how many requests on keys the node has served, of clients and of other nodes.
	Total func() uint64
	// Pressed reports whether writes have to wait for the disk.
	Pressed func() bool
	DB      *storage.DB
	Clock   *hlc.Clock
	// SyncAlways says that every write waits for a flush of the log.
	SyncAlways bool
	// CPUTime returns the processor time that the process has used.
	CPUTime func() time.Duration
	// BusyFor returns for how long an event loop has worked without sleeping.
	BusyFor func() time.Duration
	// Free returns how many bytes are free on the disk.
	Free func() (int64, error)
	// Recovered is called when the node was strained, or its disk slow, and is not any more. Other
	// nodes may have taken writes in its place.
	Recovered func()
	// PeerStrained is called when another member says that it is strained.
	PeerStrained func(ring.NodeID)
	Calls        *call.Calls
	Work         *work.Group
	Logger       zerolog.Logger
}

const (
	// Interval is the time between measurements.
	Interval = 250 * time.Millisecond
	// strainedAfter is how late a measurement may come before the node counts as strained. It is
	// many times what a busy machine delays a goroutine, and less than what other nodes take for
	// silence.
	strainedAfter = 200 * time.Millisecond
	// strainedFor is how long other nodes then prefer other replicas.
	strainedFor = 2 * time.Second
	// starvedFor is how long the node itself stays patient. It bridges the gaps between late measurements.
	starvedFor = 30 * time.Second
	// fullWork is the Work for each processor from which goroutines queue for one.
	fullWork = 750 * time.Millisecond
	// atStart is the rate of requests that a node assumes before the first measurement: it may just
	// be back, with clients waiting.
	atStart = 1000
)

// Meter measures the load of a node.
type Meter struct {
	o Options

	requests atomic.Int64 // on keys, of clients and of other nodes, a second
	late     atomic.Int64 // how late the last measurements came, in nanoseconds; the last one counts most
	waiting  atomic.Int64 // requests that waited for other nodes at the last measurement
	work     atomic.Int64 // see Work
	pressed  atomic.Bool  // writes had to wait for the disk at the last measurement
	telling  atomic.Bool  // other nodes are being told that the disk is slow
	starved  atomic.Bool  // see Starved
	troubled atomic.Bool  // the node is strained, or its disk is slow
	askers   sync.Map     // the ids of the nodes that have sent requests since then

	// The goroutine that measures has these.
	until time.Time     // when the node stops being strained
	total uint64        // Options.Total at the last measurement
	used  time.Duration // Options.CPUTime then
	last  time.Time     // when that was
}

// New returns a meter and registers its handler.
func New(o Options) *Meter {
	m := &Meter{o: o}
	m.requests.Store(atStart)
	o.Calls.Handle(call.Strained, m.serveStrained)
	return m
}

// Now returns the load as it was last measured.
func (m *Meter) Now() pace.Load {
	return pace.Load{
		Requests: float64(m.requests.Load()), Waiting: int(m.waiting.Load()),
		Late: time.Duration(m.late.Load()), Pressed: m.pressed.Load(),
	}
}

// Clients reports whether there is enough traffic of clients to spare it.
func (m *Meter) Clients() bool { return m.Now().Serves() }

// Saturated reports whether so many requests are under way that more at once bring nothing.
func (m *Meter) Saturated() bool { return m.o.Requests.Busy() }

// Strained reports whether the node gets too little processor time.
func (m *Meter) Strained() bool { return m.o.Requests.Strained() }

// Starved reports whether the node was strained lately.
func (m *Meter) Starved() bool { return m.starved.Load() }

// SlowDisk reports whether the disk is slow.
func (m *Meter) SlowDisk() bool { return m.o.Requests.SlowDisk() }

// Measure measures requests and processor time.
func (m *Meter) Measure() {
	now := time.Now()
	m.measureWork(now)
	late := m.note(now, m.o.Total())
	m.waiting.Store(int64(m.o.Requests.Waiting()))
	m.pressed.Store(m.o.Pressed())
	was := m.until.After(now)
	if late >= strainedAfter {
		m.until = now.Add(strainedFor)
		m.o.Requests.SetStrained(true)
		if !was {
			m.o.Logger.Warn().Dur("late_ms", late).Msg("the node gets too little processor time: others are preferred to it for a while")
		}
		if m.troubled.Store(true); m.requests.Load() > 0 {
			m.tell()
		}
	} else if !was && m.o.Requests.Strained() {
		m.o.Requests.SetStrained(false)
		m.recover()
		m.o.Logger.Info().Msg("the node gets enough processor time again")
	}
	m.starved.Store(now.Before(m.until.Add(starvedFor - strainedFor)))
}

// Work returns the processor time that the process uses in a second, over about the last second.
func (m *Meter) Work() time.Duration { return time.Duration(m.work.Load()) }

// BusyFor returns for how long the node's own work may have kept a message waiting.
func (m *Meter) BusyFor() time.Duration {
	switch {
	case m.Work() >= fullWork*time.Duration(runtime.GOMAXPROCS(0)):
		return time.Second // the time that Work covers
	case m.o.BusyFor != nil:
		return m.o.BusyFor()
	}
	return 0
}

func (m *Meter) measureWork(now time.Time) {
	if m.o.CPUTime == nil {
		return
	}
	used := m.o.CPUTime()
	if passed := now.Sub(m.last); !m.last.IsZero() && passed > 0 {
		m.work.Store((m.work.Load() + int64(float64(used-m.used)/passed.Seconds())) / 2)
	}
	m.used = used
}

// note takes the time of a measurement and the number of requests so far. It returns how late the
// measurement is.
func (m *Meter) note(now time.Time, total uint64) (late time.Duration) {
	if !m.last.IsZero() {
		if passed := now.Sub(m.last); passed > 0 {
			m.requests.Store(int64(float64(total-m.total) / passed.Seconds()))
			late = max(passed-Interval, 0)
		}
	}
	m.last, m.total = now, total
	m.late.Store(max(int64(late), m.late.Load()/2))
	return late
}

// recover is called when strain or a slow disk has ended.
func (m *Meter) recover() {
	m.troubled.Store(m.Strained() || m.SlowDisk())
	m.askers.Clear()
	m.o.Recovered()
}

// Asked notes a message of another node about a key. It does not block.
func (m *Meter) Asked(from ring.NodeID) {
	if !m.troubled.Load() {
		return
	}
	if _, known := m.askers.Load(from); !known {
		m.askers.Store(from, true)
		m.o.Work.TryGo(func() { m.tellTo([]ring.NodeID{from}) })
	}
}

// tell tells the members that use the node that it is strained. A member that does not hear it finds
// out from late answers.
func (m *Meter) tell() {
	r := m.o.Ring()
	if r == nil {
		return
	}
	to := r.CoReplicas(m.o.Self)
	for i := range r.Members {
		if _, asked := m.askers.Load(r.Members[i].ID); asked && !slices.Contains(to, r.Members[i].ID) {
			to = append(to, r.Members[i].ID)
		}
	}
	m.tellTo(to)
}

func (m *Meter) tellTo(ids []ring.NodeID) {
	m.o.Calls.TellAll(ids, call.Strained, binary.BigEndian.AppendUint64(nil, uint64(m.o.Self)))
}

// serveStrained takes what tell sends.
func (m *Meter) serveStrained(_ context.Context, _ ring.NodeID, body []byte) ([]byte, error) {
	if len(body) != 8 {
		return nil, call.ErrMalformed
	}
	id := ring.NodeID(binary.BigEndian.Uint64(body))
	if r := m.o.Ring(); r != nil && r.Member(id) != nil {
		m.o.PeerStrained(id)
	}
	return nil, nil
}
