// Package reach finds out which other nodes can be used, and tells the coordinator.
//
//	connected and introduced         quorum.Up, Suspect or Slow; Down while the clocks disagree
//	otherwise, and known to be away  quorum.Down
//	otherwise                        quorum.Unknown
//
// A node is known to be away when gossip or the tracker says that it is dead. So is a node that
// does not answer a dial which began after its connection was lost. A missing connection proves
// nothing: after a start, a join or a pause of this process, no node is connected.
//
// A pause of this process makes all earlier observations void. So does a time without any
// connection: this node was cut off itself then, and cannot tell which others were.
//
// The node tells the Monitor each event: Connected, Introduced, Disconnected, Away, Observe. Run
// ends the time for which a node may be Unknown. All methods may be called concurrently.
package reach

import (
	"slices"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"kvstore/cluster/gossip"
	"kvstore/cluster/internal/work"
	"kvstore/cluster/liveness"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
)

const (
	// interval is the time between checks of both, and of liveness.PauseAfter.
	interval = 50 * time.Millisecond
	// intervalAlone applies to the only member of a ring, for which both checks decide nothing.
	intervalAlone = liveness.PauseAfter / 2
	// intervalAmongMany applies to a large cluster while no node is Unknown. Its nodes are many, and mostly idle.
	intervalAmongMany = 125 * time.Millisecond
)

// Requests is what has to know how nodes can be used; see coordinator.Coordinator and its State.
type Requests interface {
	ReachOf(id ring.NodeID) quorum.Reach
	SetReach(id ring.NodeID, r quorum.Reach)
	SetStarting(yes bool)
	SetBehind(yes bool)
	SetUnfilled(id ring.NodeID, yes bool)
	HasGaps() bool
	Heartbeat()
	Pauses() uint64
}

// Options configure a Monitor. All fields are required but Stopped.
type Options struct {
	Self ring.NodeID
	// Began is when the node was started.
	Began   time.Time
	Ring    func() *ring.Ring
	Tracker *gossip.Tracker
	// Connected reports whether a connection with a node stands. Kick has the node dialed at once.
	Connected func(ring.NodeID) bool
	Kick      func(ring.NodeID)
	// Ping has a node pinged. Unanswered returns for how long a ping has waited, or 0. Neither blocks.
	Ping       func(ring.NodeID)
	Unanswered func(ring.NodeID) time.Duration
	// TellWatch brings a body to ServeWatch of another node, if it can. It does not block.
	TellWatch func(id ring.NodeID, body []byte)
	// Name returns a node's name for the log.
	Name func(ring.NodeID) string
	// OwesHints reports whether this node keeps hints for another one, which then knows less than
	// other replicas.
	OwesHints func(ring.NodeID) bool
	// Outdated reports whether this node knows less than other replicas although no hint says so. It may be nil.
	Outdated func() bool
	// TellOwed brings a body to ServeOwed of another node, if it can. It does not block.
	TellOwed func(id ring.NodeID, body []byte)
	// Returned is called when a node need not be avoided any more, Alive when its state becomes
	// alive.
	Returned, Alive func(ring.NodeID)
	// Stopped reports whether a simulation has stopped the process; nil when there is none.
	Stopped func() bool
	Work    *work.Group
	Logger  zerolog.Logger
}

// peer is what this node knows of another one.
type peer struct {
	connection uint64    // counts the connections and their losses
	introduced bool      // requests may use the connection
	away       bool      // the node is known to be away
	hasHearsay bool      // greet has told it that others owe it hints
	since      time.Time // what was found out before proves nothing
	upUntil    time.Time // see Refuses
	until      time.Time // when the node stops being Unknown; zero while that is not decided
}

// Monitor knows how other nodes can be used.
type Monitor struct {
	o        Options
	requests Requests

	// mu makes it one step to find out how a node can be used and to tell the coordinator.
	mu     sync.Mutex
	peers  map[ring.NodeID]peer    // guarded by mu
	blind  time.Time               // guarded by mu: when this node last knew nothing of the others
	pauses uint64                  // guarded by mu: of this process, when it last looked
	told   debts                   // guarded by mu
	heard  map[ring.NodeID]debts   // guarded by mu
	warned warnings                // guarded by mu
	ill    map[ring.NodeID]illness // guarded by mu
}

// New returns a monitor that knows nothing.
func New(o Options) *Monitor {
	return &Monitor{
		o: o, peers: make(map[ring.NodeID]peer), heard: make(map[ring.NodeID]debts), ill: make(map[ring.NodeID]illness), blind: o.Began,
	}
}

// SetRequests sets what hears how nodes can be used. It comes before the first event.
func (m *Monitor) SetRequests(r Requests) { m.requests = r }

// State returns a node's state. This node is alive.
func (m *Monitor) State(id ring.NodeID) gossip.State {
	if id == m.o.Self {
		return gossip.Alive
	}
	return m.o.Tracker.State(id)
}

// Prompt reports whether a node answers as it should.
func (m *Monitor) Prompt(id ring.NodeID) bool {
	isAlive := m.o.Connected(id) && m.o.Tracker.State(id) == gossip.Alive
	return id == m.o.Self || isAlive && !m.illnessOf(id).isSkewed
}

// Usable reports whether requests may use another node.
func (m *Monitor) Usable(id ring.NodeID) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.usable(id) && !m.ill[id].isSkewed
}

// usable reports whether a node is connected and introduced. The caller holds mu.
func (m *Monitor) usable(id ring.NodeID) bool { return m.peers[id].introduced && m.o.Connected(id) }

// Connected notes a new connection. Requests use it once the node is introduced. Until then
// fallbacks go on to take its writes.
func (m *Monitor) Connected(id ring.NodeID) (connection uint64) {
	m.mu.Lock()
	p := m.peers[id]
	p.connection++
	p.introduced, p.until = false, time.Now().Add(liveness.IntroduceUnknown)
	m.peers[id] = p
	m.mu.Unlock()
	m.Update(id)
	m.greet(id)
	return p.connection
}

// Disconnected notes that a connection is lost.
func (m *Monitor) Disconnected(id ring.NodeID) {
	now := time.Now()
	m.noticePause(now)
	m.mu.Lock()
	p := m.peers[id]
	p.connection++
	// A node that was not introduced was away before, or is still Unknown.
	if p.introduced {
		p.away = m.o.Tracker.State(id) == gossip.Dead && now.Sub(m.blind) >= liveness.StartUnknown
		p.since, p.until = now, now.Add(liveness.LossUnknown)
	}
	p.introduced = false
	m.peers[id] = p
	m.mu.Unlock()
	m.Update(id)
}

// Introduced lets requests use a connection. It returns false when the connection is lost.
func (m *Monitor) Introduced(id ring.NodeID, connection uint64) bool {
	if !m.introduce(id, connection) {
		return false
	}
	m.Update(id)
	return true
}

func (m *Monitor) introduce(id ring.NodeID, connection uint64) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	p := m.peers[id]
	if p.connection != connection {
		return false
	}
	first := true
	for other := range m.peers {
		first = first && !m.usable(other)
	}
	p.introduced, p.away, p.upUntil = true, false, time.Time{}
	m.peers[id] = p
	if first {
		m.forget(time.Now(), false)
	}
	return true
}

// Away notes that a node is away, by a finding that began at a time.
func (m *Monitor) Away(id ring.NodeID, began time.Time) {
	m.mu.Lock()
	if p := m.peers[id]; !m.usable(id) && !began.Before(p.since) && !began.Before(p.upUntil) {
		p.away = true
		m.peers[id] = p
	}
	m.mu.Unlock()
	m.Update(id)
}

// Refuses notes that a node is up, but does not let this one in yet. It is Unknown for a while, whatever gossip says.
// After a loss of power it may have the only copy of the last writes.
func (m *Monitor) Refuses(id ring.NodeID) {
	m.mu.Lock()
	p := m.peers[id]
	p.away, p.upUntil = false, time.Now().Add(liveness.StartUnknown)
	m.peers[id] = p
	m.mu.Unlock()
	m.Update(id)
}

// Joined notes that this node gets its first ring. It has dialed nobody so far, however long it has waited.
func (m *Monitor) Joined() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.forget(time.Now(), true)
}

// forget makes nodes that count as away Unknown again, and has them dialed. With all, findings that
// are under way do not count either. The caller holds mu.
func (m *Monitor) forget(now time.Time, all bool) {
	m.blind = now
	m.requests.SetStarting(true)
	for id, p := range m.peers {
		if !m.usable(id) && (all || p.away) {
			p.away, p.since = false, now
			m.peers[id] = p
			m.requests.SetReach(id, quorum.Unknown)
			m.o.Kick(id)
		}
	}
}

// noticePause forgets what is known of other nodes when this process did not run for a while.
func (m *Monitor) noticePause(now time.Time) {
	pauses := m.requests.Pauses()
	m.mu.Lock()
	defer m.mu.Unlock()
	if pauses > m.pauses {
		m.pauses = pauses
		m.o.Logger.Warn().Msg("the process did not run for a while: it finds out again which nodes are alive")
		m.forget(now, true)
	}
}

// Run notices pauses of this process, and ends the time for which nodes may be Unknown. It returns
// when the node ends.
func (m *Monitor) Run() {
	every := time.NewTimer(interval)
	defer every.Stop()
	for {
		every.Reset(m.o.Work.UntilTick(m.nextInterval()))
		select {
		case <-m.o.Work.Done():
			return
		case <-every.C:
		}
		if !m.o.Work.AwaitRunning(m.o.Stopped) {
			return
		}
		now := time.Now()
		m.requests.Heartbeat()
		m.noticePause(now)
		m.endStarting(now)
		if r := m.o.Ring(); r != nil {
			m.shareDebts(r, now)
			for i := range r.Members {
				if id := r.Members[i].ID; id != m.o.Self {
					m.endUnknown(id, now)
				}
			}
		}
	}
}

func (m *Monitor) nextInterval() time.Duration {
	isUnknown := func(other ring.Member) bool {
		return other.ID != m.o.Self && m.requests.ReachOf(other.ID) == quorum.Unknown
	}
	switch r := m.o.Ring(); {
	case r == nil:
	case len(r.Members) == 1:
		return intervalAlone
	case len(r.Members) > ring.FewMembers && !slices.ContainsFunc(r.Members, isUnknown):
		return intervalAmongMany
	}
	return interval
}

// endStarting lets the coordinator believe that all replicas of a partition are away.
func (m *Monitor) endStarting(now time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.requests.SetStarting(now.Sub(m.blind) < liveness.StartUnknown)
}

// endUnknown takes a node for away that has been Unknown for as long as it may be.
func (m *Monitor) endUnknown(id ring.NodeID, now time.Time) {
	m.mu.Lock()
	p := m.peers[id]
	if p.until.IsZero() {
		p.until = now.Add(liveness.LossUnknown)
		m.peers[id] = p
	}
	over := !p.away && !m.usable(id) && !now.Before(p.until) && now.Sub(m.blind) >= liveness.StartUnknown
	m.mu.Unlock()
	if over {
		m.Away(id, now)
	}
}

// Update tells the coordinator how a node can be used.
//
// While the node was avoided, others took writes in its place. After a lost connection the
// introduction has the replicas compared. After a short pause, which breaks no connection, only
// Returned does.
func (m *Monitor) Update(id ring.NodeID) {
	if m.update(id) {
		m.o.Returned(id)
	}
}

// update reports whether the node need not be avoided any more. Events come from several
// goroutines. They are handled one at a time, so that the last thing that the coordinator hears is
// true.
func (m *Monitor) update(id ring.NodeID) (returned bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	reach := quorum.Unknown
	switch {
	case m.usable(id):
		reach = quorum.Up
		switch state := m.o.Tracker.State(id); {
		case m.ill[id].isSkewed:
			reach = quorum.Down
		case m.ill[id].isOutlier:
			reach = quorum.Slow
		case state != gossip.Alive, m.o.OwesHints(id), m.isOwed(id):
			reach = quorum.Suspect
		}
	case m.peers[id].away:
		reach = quorum.Down
	}
	m.requests.SetUnfilled(id, slices.Contains(m.heard[id].to, id))
	before := m.requests.ReachOf(id)
	m.requests.SetReach(id, reach)
	return reach == quorum.Up && (before == quorum.Slow || before == quorum.Suspect)
}
