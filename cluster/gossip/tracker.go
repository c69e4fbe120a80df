package gossip

import (
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"kvstore/cluster/liveness"
	"kvstore/cluster/ring"
)

// State tells how to treat a peer.
type State uint8

const (
	// Alive: send requests to it.
	Alive State = iota
	// Suspect: prefer other replicas, and hedge immediately when it is asked.
	Suspect
	// Dead: send it no requests, and keep hints for it.
	Dead
)

// String returns the state's name.
func (s State) String() string {
	switch s {
	case Alive:
		return "alive"
	case Suspect:
		return "suspect"
	}
	return "dead"
}

// Event is an observation of a peer.
type Event uint8

const (
	// Connected: the connection to it is established.
	Connected Event = iota
	// Disconnected: the connection was lost.
	Disconnected
	// GossipAlive: gossip reports it alive.
	GossipAlive
	// GossipDead: gossip reports it dead, or that it has left.
	GossipDead
	// Answered: it answered a request. For frequent requests use Tracker.Answered.
	Answered
	// Parting: it reported that it leaves. It closes its connections after the requests in
	// progress.
	Parting
	// Silent: it is connected, but lost; see package liveness.
	Silent
)

// Change is a change of a peer's state.
type Change struct {
	ID       ring.NodeID
	From, To State
}

// Tracker computes the state of each peer. It has no goroutine and no clock: each event comes with
// its time, and Tick updates the states that change by time alone. The first line that holds
// decides:
//
//	it reported that it leaves                        dead
//	gossip reports it dead, without newer evidence    dead
//	disconnected for liveness.DeadAfter               dead
//	disconnected                                      suspect
//	on hold after repeated losses                     suspect
//	lost by its silence, and no answer since          suspect
//	otherwise                                         alive
//
// A new connection, an answer over an existing one, and gossip itself are newer evidence against a
// report of gossip. After a report that it leaves, a peer is dead until its next connection, even
// if it still answers requests. Once it is disconnected, gossip counts again.
//
// A peer starts disconnected. After the first loss it is alive as soon as it is back. Further
// losses within liveness.StableAfter put it on hold, longer each time.
//
// State, P95 and Answered take no lock and allocate nothing. All methods may be called
// concurrently. Callers of the other methods must ensure that the times of their calls do not go
// back.
type Tracker struct {
	peers atomic.Pointer[map[ring.NodeID]*peerState] // replaced, never modified
	mu    sync.Mutex                                 // guards the replacement of peers, and everything in peerState that is not atomic
}

// peerState is the state of one peer.
type peerState struct {
	state    atomic.Uint32 // State
	isSilent atomic.Bool
	heard    atomic.Int64 // time of the last answer or connection, in Unix nanoseconds
	latency  Latency

	connected  bool
	since      time.Time // start of being connected or disconnected
	gossipDead bool
	parting    bool
	losses     int       // since the last stable time
	hold       time.Time // suspect until this time
}

// NewTracker returns a Tracker without peers.
func NewTracker() *Tracker {
	t := &Tracker{}
	t.peers.Store(&map[ring.NodeID]*peerState{})
	return t
}

// State returns the state of a peer; an unknown peer is dead.
func (t *Tracker) State(id ring.NodeID) State {
	if p := (*t.peers.Load())[id]; p != nil {
		return State(p.state.Load())
	}
	return Dead
}

// P95 returns the 95th percentile of the peer's recent response times, or 0 while there are too
// few.
func (t *Tracker) P95(id ring.NodeID) time.Duration {
	if p := (*t.peers.Load())[id]; p != nil {
		return p.latency.P95()
	}
	return 0
}

// SinceHeard returns the time since the last sign of life of a peer, or 0 for an unknown peer.
func (t *Tracker) SinceHeard(now time.Time, id ring.NodeID) time.Duration {
	if p := (*t.peers.Load())[id]; p != nil {
		return now.Sub(time.Unix(0, p.heard.Load()))
	}
	return 0
}

// Answered records that the peer answered a request after d. It is the fast version of
// Observe(Answered). Changed is true in the rare case that the peer's state changes.
func (t *Tracker) Answered(now time.Time, id ring.NodeID, d time.Duration) (c Change, changed bool) {
	p := (*t.peers.Load())[id]
	if p == nil {
		return Change{}, false
	}
	p.latency.Record(d)
	p.heard.Store(now.UnixNano())
	if !p.isSilent.Load() && State(p.state.Load()) == Alive {
		return Change{}, false
	}
	return t.Observe(now, id, Answered)
}

// Observe records an event of a peer, and returns the resulting change of state, if there is one.
// An unknown peer is added as disconnected.
func (t *Tracker) Observe(now time.Time, id ring.NodeID, e Event) (c Change, changed bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := (*t.peers.Load())[id]
	if p == nil {
		p = &peerState{since: now}
		p.state.Store(uint32(Suspect))
		peers := maps.Clone(*t.peers.Load())
		peers[id] = p
		t.peers.Store(&peers)
	}
	t.apply(p, now, e)
	return t.updateState(id, p, now)
}

func (t *Tracker) apply(p *peerState, now time.Time, e Event) {
	switch e {
	case Connected:
		if !p.connected {
			p.connected, p.since = true, now
		}
		p.gossipDead, p.parting = false, false
		p.isSilent.Store(false)
		p.heard.Store(now.UnixNano())
	case Disconnected:
		if p.connected {
			t.countLoss(p, now)
			p.connected, p.since = false, now
		}
	case GossipAlive:
		p.gossipDead = false
		p.parting = p.parting && p.connected
	case GossipDead:
		if !p.gossipDead && p.connected {
			t.countLoss(p, now)
		}
		p.gossipDead = true
	case Silent:
		p.isSilent.Store(true)
	case Answered:
		p.isSilent.Store(false)
		p.heard.Store(now.UnixNano())
		if p.connected {
			p.gossipDead = false
		}
	case Parting:
		p.parting = true
	default:
		panic(fmt.Sprintf("membership: unknown event %d", e))
	}
}

// countLoss counts a loss. It forgets losses from before a stable time. From the second loss on it
// puts the peer on hold.
func (t *Tracker) countLoss(p *peerState, now time.Time) {
	if now.Sub(p.since) >= liveness.StableAfter {
		p.losses = 0
	}
	p.losses++
	if p.losses < 2 {
		return
	}
	hold := liveness.LeastFlapHold
	for range p.losses - 2 {
		if hold *= 2; hold >= liveness.MostFlapHold {
			break
		}
	}
	// The hold begins with the loss, and never shortens an earlier one.
	if until := now.Add(min(hold, liveness.MostFlapHold)); until.After(p.hold) {
		p.hold = until
	}
}

// updateState computes the state. The caller holds mu.
func (t *Tracker) updateState(id ring.NodeID, p *peerState, now time.Time) (c Change, changed bool) {
	state := Alive
	switch {
	case p.parting, p.gossipDead, !p.connected && now.Sub(p.since) >= liveness.DeadAfter:
		state = Dead
	case !p.connected:
		state = Suspect
	case now.Before(p.hold), p.isSilent.Load():
		state = Suspect
	}
	before := State(p.state.Swap(uint32(state)))
	return Change{ID: id, From: before, To: state}, before != state
}

// Tick returns the peers whose state changes by time alone. A call every 100 ms is sufficient.
func (t *Tracker) Tick(now time.Time) (changes []Change) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, p := range *t.peers.Load() {
		if c, changed := t.updateState(id, p, now); changed {
			changes = append(changes, c)
		}
	}
	return changes
}
