package reach

import (
	"testing"
	"time"

	"github.com/rs/zerolog"

	"kvstore/cluster/gossip"
	"kvstore/cluster/liveness"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
)

// told is what the coordinator was told, and which nodes are connected.
type told struct {
	reach           map[ring.NodeID]quorum.Reach
	up              map[ring.NodeID]bool
	owes            bool
	behind, gaps    bool
	pauses          uint64
	pings, warnings int
	unanswered      time.Duration
	back            int // how often Returned was called
}

func (t *told) ReachOf(id ring.NodeID) quorum.Reach     { return t.reach[id] }
func (t *told) SetReach(id ring.NodeID, r quorum.Reach) { t.reach[id] = r }
func (t *told) SetStarting(bool)                        {}
func (*told) SetUnfilled(ring.NodeID, bool)             {}
func (t *told) SetBehind(yes bool)                      { t.behind = yes }
func (t *told) HasGaps() bool                           { return t.gaps }
func (t *told) Heartbeat()                              {}
func (t *told) Pauses() uint64                          { return t.pauses }

func newMonitor(began time.Time) (*Monitor, *told) {
	c := &told{reach: make(map[ring.NodeID]quorum.Reach), up: make(map[ring.NodeID]bool)}
	m := New(Options{
		Self: 1, Began: began, Tracker: gossip.NewTracker(),
		Connected: func(id ring.NodeID) bool { return c.up[id] }, Kick: func(ring.NodeID) {}, Name: ring.NodeID.String,
		OwesHints: func(ring.NodeID) bool { return c.owes }, Returned: func(ring.NodeID) { c.back++ }, Alive: func(ring.NodeID) {},
		Ping: func(ring.NodeID) { c.pings++ }, Unanswered: func(ring.NodeID) time.Duration { return c.unanswered },
		Ring: func() *ring.Ring { return nil }, TellWatch: func(ring.NodeID, []byte) { c.warnings++ }, Logger: zerolog.Nop(),
	})
	m.SetRequests(c)
	return m, c
}

// The events after which another node is known to be away, and those after which it is not.
func TestReach(t *testing.T) {
	t.Parallel()
	const it, other = 7, 8
	down := func(m *Monitor, c *told, id ring.NodeID) {
		c.up[id] = false
		m.Observe(id, gossip.Disconnected)
		m.Disconnected(id)
	}
	for _, c := range []struct {
		name string
		do   func(m *Monitor, c *told, now time.Time)
		want quorum.Reach
	}{
		{"nothing was found out", func(*Monitor, *told, time.Time) {}, quorum.Unknown},
		{"nothing for long", func(m *Monitor, _ *told, now time.Time) {
			m.endUnknown(it, now)
			m.endUnknown(it, now.Add(liveness.StartUnknown))
		}, quorum.Down},
		{"nothing for too short", func(m *Monitor, _ *told, now time.Time) {
			m.endUnknown(it, now)
			m.endUnknown(it, now.Add(liveness.StartUnknown/2))
		}, quorum.Unknown},
		{"it does not answer", func(m *Monitor, _ *told, now time.Time) { m.Away(it, now) }, quorum.Down},
		{"it refuses this node, and gossip takes it for dead", func(m *Monitor, _ *told, now time.Time) {
			m.Away(it, now)
			m.Refuses(it)
			m.Observe(it, gossip.GossipDead)
			m.Away(it, time.Now())
		}, quorum.Unknown},
		{"it refused this node long ago", func(m *Monitor, _ *told, _ time.Time) {
			m.Refuses(it)
			m.Away(it, time.Now().Add(liveness.StartUnknown))
		}, quorum.Down},
		{"it is connected", func(m *Monitor, c *told, _ time.Time) { up(m, c, it) }, quorum.Up},
		{"it is an outlier", func(m *Monitor, c *told, _ time.Time) { m.SetOutlier(it, true); up(m, c, it) }, quorum.Slow},
		{"its clock is wrong", func(m *Monitor, c *told, _ time.Time) { up(m, c, it); m.SetSkewed(it, true) }, quorum.Down},
		{"its clock is right again", func(m *Monitor, c *told, _ time.Time) {
			up(m, c, it)
			m.SetSkewed(it, true)
			m.SetSkewed(it, false)
		}, quorum.Up},
		{"only an outlier owes it hints", func(m *Monitor, c *told, now time.Time) {
			up(m, c, it)
			m.hear(other, debts{to: []ring.NodeID{it}, at: now})
			m.SetOutlier(other, true)
		}, quorum.Up},
		{"its introduction needs a second attempt", func(m *Monitor, c *told, now time.Time) {
			m.blind, c.up[it] = now.Add(-time.Hour), true
			m.endUnknown(it, now)
			m.Connected(it)
			m.endUnknown(it, now.Add(2*liveness.LossUnknown))
		}, quorum.Unknown},
		{"it is connected, whatever was found out", func(m *Monitor, c *told, now time.Time) {
			up(m, c, it)
			m.Away(it, now)
			m.endUnknown(it, now.Add(time.Hour))
		}, quorum.Up},
		{"it is connected, and not introduced", func(m *Monitor, c *told, now time.Time) {
			m.Away(it, now)
			c.up[it] = true
			m.Connected(it)
		}, quorum.Down},
		{"it is owed hints", func(m *Monitor, c *told, _ time.Time) { c.owes = true; up(m, c, it) }, quorum.Suspect},
		{"it is an outlier", func(m *Monitor, c *told, _ time.Time) { up(m, c, it); m.SetOutlier(it, true) }, quorum.Slow},
		{"its connection is lost", func(m *Monitor, c *told, _ time.Time) { up(m, c, it); down(m, c, it) }, quorum.Unknown},
		{"its connection is lost, and it did not answer before", func(m *Monitor, c *told, now time.Time) {
			up(m, c, it)
			down(m, c, it)
			m.Away(it, now.Add(-time.Second))
		}, quorum.Unknown},
		{"its connection is lost, and it does not answer now", func(m *Monitor, c *told, _ time.Time) {
			up(m, c, it)
			down(m, c, it)
			m.Away(it, time.Now())
		}, quorum.Down},
		{"its connection was lost long ago", func(m *Monitor, c *told, now time.Time) {
			up(m, c, it)
			m.blind = now.Add(-liveness.StartUnknown)
			down(m, c, it)
			m.endUnknown(it, time.Now().Add(liveness.LossUnknown))
		}, quorum.Down},
		{"it said that it leaves", func(m *Monitor, c *told, now time.Time) {
			up(m, c, it)
			m.blind = now.Add(-liveness.StartUnknown)
			m.Observe(it, gossip.Parting)
			down(m, c, it)
		}, quorum.Down},
		{"this process did not run since", func(m *Monitor, c *told, now time.Time) {
			m.Away(it, now)
			c.pauses++
			m.noticePause(now)
		}, quorum.Unknown},
		{"this node has waited long for its ring", func(m *Monitor, _ *told, now time.Time) {
			m.blind = now.Add(-time.Hour)
			m.Away(it, now)
			m.Joined()
			m.endUnknown(it, now)
			m.endUnknown(it, now.Add(2*liveness.LossUnknown))
		}, quorum.Unknown},
		{"this node had no connection, and has one now", func(m *Monitor, c *told, now time.Time) {
			m.Away(it, now)
			up(m, c, other)
		}, quorum.Unknown},
		{"this node had another connection", func(m *Monitor, c *told, _ time.Time) {
			up(m, c, other)
			m.Away(it, time.Now())
			up(m, c, other+1)
		}, quorum.Down},
	} {
		now := time.Now()
		m, told := newMonitor(now)
		c.do(m, told, now)
		if got := told.ReachOf(it); got != c.want {
			t.Errorf("%s: %v, want %v", c.name, got, c.want)
		}
	}
}

// up connects a node and introduces it.
func up(m *Monitor, c *told, id ring.NodeID) {
	c.up[id] = true
	m.Observe(id, gossip.Connected)
	m.Introduced(id, m.Connected(id))
}

// A node that was avoided without a loss of its connection is reported when it need not be avoided.
func TestReturned(t *testing.T) {
	t.Parallel()
	m, c := newMonitor(time.Now())
	c.owes = true
	up(m, c, 7)
	if c.back != 0 {
		t.Error("it is owed hints and counts as back")
	}
	c.owes = false
	m.Update(7)
	m.Update(7)
	if c.back != 1 || c.ReachOf(7) != quorum.Up {
		t.Errorf("it came back %d times and is %v", c.back, c.ReachOf(7))
	}
}

// A connection that is lost before the introduction ends is not used.
func TestALateIntroduction(t *testing.T) {
	t.Parallel()
	m, c := newMonitor(time.Now())
	c.up[7] = true
	first := m.Connected(7)
	m.Disconnected(7)
	second := m.Connected(7)
	if m.Introduced(7, first) || m.Usable(7) {
		t.Error("the introduction over the lost connection counts")
	}
	if !m.Introduced(7, second) || !m.Usable(7) {
		t.Error("the introduction over the new connection does not count")
	}
}
