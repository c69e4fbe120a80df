package pubsub

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/storage/tick"
)

// Options configure a Hub. The zero value is a hub without keys and without other nodes.
type Options struct {
	Self ring.NodeID
	// Send queues a message on the foreground connection.
	Send func(to ring.NodeID, m *wire.Message) error
	// EndTurn sends what is queued.
	EndTurn func()
	// Demand is called when the hub needs to hear more, or less, about the keys of this node.
	Demand func(Demand)
	// Overdue pings a node whose answer is late. It returns for how long the node is still waited for, or 0 once it is
	// lost. It may be nil.
	Overdue func(ring.NodeID) time.Duration
	// Living returns the members that gossip knows as alive.
	Living func() []ring.NodeID
	// Uptimes dates the messages. A hub without peers needs none.
	Uptimes Uptimes
	// Closed reports the number of subscriptions that were closed for the messages of a node, or of all others if
	// that is 0. It may be nil.
	Closed func(from ring.NodeID, subscriptions int)
	// IsCutOff reports whether this node reaches too few others to serve. It may be nil.
	IsCutOff func() bool
	// Reported takes what another node has given to TellReported. It must not block.
	Reported func(body []byte)
	// IsApart reports whether a node is in another data centre with primaries of its own. No client waits for such a
	// node, nor behind its clients. It may be nil.
	IsApart func(ring.NodeID) bool
	// Readable finds out up to when nodes that are apart can read the writes of this data centre. It may block.
	Readable func(context.Context) (upTo func(ring.NodeID) time.Time)
	// Debts is what Hub.Debts has last returned in an earlier process. DebtsChanged says that it would now return
	// something else. It must not block, and may be nil.
	Debts        []byte
	DebtsChanged func()
	// ClientOf returns the client of a request that this node has forwarded, or 0.
	ClientOf func(request uint64) uint64
}

// Hub is one node's part of publish/subscribe.
type Hub struct {
	o       Options
	Metrics Metrics

	events    atomic.Uint32 // the Events that are published at present
	congested atomic.Int32  // number of streams that are congested
	// awaited counts the keys on which clients of any node wait, by a hash of the key. It spares
	// writes of other keys the lock.
	awaited [4096]atomic.Int32
	queues  atomic.Int32 // the sum of awaited

	redirects atomic.Pointer[Listeners]
	meeting   meeting
	outbox    outbox
	delivered numbers
	delays    chan struct{} // holds a token after a message was delayed

	made        time.Time
	started     uint64        // made, in Unix nanoseconds
	lastDeposit atomic.Uint64 // the numbers of deposits follow started

	// Only check uses these.
	cutOff time.Duration // for how long this node has been so
	knocks int
	debts  string // as last reported

	mu         sync.RWMutex // guards the rest
	topics     [kinds]map[string]*topic
	sources    map[Queue][]string // the topics of the kind moves, by destination
	peers      map[ring.NodeID]*peer
	size       int       // of this node's interest; see admits
	subscribed int       // number of topics with subscribers at this node
	serial     uint64    // of the last topic that has got its first one
	listeners  int       // number of topics that may match keyspace events
	eventsGrew time.Time // when this node has last begun to publish further events while it served
	demand     Demand
	cache      Cache
	lastSince  uint64 // the latest time at which a known client began to wait
}

// Metrics counts what a hub does.
type Metrics struct {
	Delivered atomic.Uint64 // messages given to subscribers of this node
	Dropped   atomic.Uint64 // notices that a connected node did not get
}

// New returns a hub without interest.
func New(o Options) *Hub {
	if o.IsApart == nil {
		o.IsApart = func(ring.NodeID) bool { return false }
	}
	if o.IsCutOff == nil {
		o.IsCutOff = func() bool { return false }
	}
	h := &Hub{o: o, peers: make(map[ring.NodeID]*peer), sources: make(map[Queue][]string), made: time.Now()}
	h.started = uint64(h.made.UnixNano())
	h.outbox.limit = outboxLimit()
	h.delays = make(chan struct{}, 1)
	h.lastDeposit.Store(h.started)
	if h.meeting.over = make(chan struct{}); o.Send != nil {
		h.meeting.acquaintance.Store(uint32(Outside))
	}
	for k := range h.topics {
		h.topics[k] = make(map[string]*topic)
	}
	h.inheritDebts()
	return h
}

// Self returns the ID of this node.
func (h *Hub) Self() ring.NodeID { return h.o.Self }

// Demand says what the clients of all nodes want to hear about keys. The zero Demand costs requests
// nothing.
type Demand struct {
	Writes    op.EventClass // for Written
	Stores    bool          // Stored is needed
	Deadlines bool          // Expired is needed
}

// updateDemand derives the demand from the topics. The caller holds mu.
func (h *Hub) updateDemand() {
	var events Events
	for name := range h.topics[settings] {
		events |= ParseEvents(name)
	}
	cached := len(h.topics[changes]) > 0
	d := Demand{Stores: cached || len(h.topics[waiters]) > 0, Deadlines: cached || events.has(op.EventExpired)}
	if h.listeners == 0 || events&(byKey|byEvent) == 0 {
		events = 0
	}
	if before := Events(h.events.Swap(uint32(events))); events&^before != 0 && h.Acquaintance() == Met {
		h.eventsGrew = time.Now()
	}
	if d.Writes = op.EventClass(events); cached {
		d.Writes |= op.EventChange
	}
	if d != h.demand && h.o.Demand != nil {
		h.o.Demand(d)
	}
	h.demand = d
}

// Congested reports whether publishers should wait for a node that has fallen behind.
func (h *Hub) Congested() bool { return h.congested.Load() > 0 }

// Sync calls done once the other nodes know the present interest of this node. It does not wait for
// nodes that are lost, silent or apart, so done is called within about silentAfter, maybe before Sync returns.
func (h *Hub) Sync(done func()) {
	var left atomic.Int32
	arrive := func() {
		if left.Add(-1) == 0 {
			done()
		}
	}
	h.mu.RLock()
	left.Store(int32(len(h.peers)) + 1)
	for id, p := range h.peers {
		if h.o.IsApart(id) {
			p.out.sync(h.serial, func() {})
			arrive()
		} else {
			p.out.sync(h.serial, arrive)
		}
	}
	h.mu.RUnlock()
	arrive()
}

// checkEvery is the interval at which Run looks for silent nodes and broken streams.
const checkEvery = 250 * time.Millisecond

// Run maintains the streams until ctx ends.
func (h *Hub) Run(ctx context.Context) {
	every := tick.New(checkEvery)
	defer every.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-every.C:
			if h.check() {
				h.o.EndTurn()
			}
		}
	}
}

// check maintains the streams, and reports whether it has sent anything.
func (h *Hub) check() (sent bool) {
	h.checkMeeting()
	h.checkCutOff()
	sent = h.checkDetours()
	h.mu.RLock()
	defer h.mu.RUnlock()
	isProbed := h.probed()
	for _, p := range h.peers {
		sent = p.out.check(isProbed(p) || p.out.third() != 0) || sent
		sent = h.askAgain(p) || sent
	}
	h.checkDebts()
	return h.checkOutbox() || sent
}
