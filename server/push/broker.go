package push

import (
	"sync"
	"sync/atomic"

	"kvstore/cluster/pubsub"
)

// Defaults of the limits, as in Redis.
const (
	DefaultLimit   = 32 << 20
	DefaultMaxKeys = 1_000_000
)

// Broker connects the clients of a node with its hub.
type Broker struct {
	Hub     *pubsub.Hub
	limit   atomic.Int64
	feed    feed
	missed  atomic.Uint64 // see ClosedAtGaps
	lagging atomic.Int32  // number of inboxes that are lagging

	mu      sync.Mutex
	clients map[uint64]*Client // guarded by mu
	table                      // guarded by mu
}

// NewBroker returns a broker without clients.
func NewBroker(hub *pubsub.Hub) *Broker {
	b := &Broker{Hub: hub, clients: make(map[uint64]*Client)}
	b.table = table{maxKeys: DefaultMaxKeys, keys: make(map[string]readers), prefixes: make(map[string]trackers), trackers: make(trackers)}
	b.limit.Store(DefaultLimit)
	hub.SetListeners(b)
	return b
}

// SetLimit changes how many bytes may wait in the inbox of a client.
func (b *Broker) SetLimit(bytes int) { b.limit.Store(int64(bytes)) }

// Open returns the client of a new connection. wake must make the connection call Drain soon, and
// must not block.
func (b *Broker) Open(id uint64, wake func()) *Client {
	c := &Client{broker: b, id: id, wake: wake}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.clients[id] = c
	return c
}

// Congested reports whether publishers should wait for an event loop or a node that has fallen
// behind. They never wait for a client.
func (b *Broker) Congested() bool { return b.lagging.Load() > 0 || b.Hub.Congested() }

// ClosedAtGaps returns how many subscribers were closed because they may have missed a message of another node.
func (b *Broker) ClosedAtGaps() uint64 { return b.missed.Load() }

// Has reports whether a client exists.
func (b *Broker) Has(id uint64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.clients[id] != nil
}

// Memory returns about the bytes in all inboxes, and those of the table of tracked keys. A message counts for
// each of its receivers, although they share it.
func (b *Broker) Memory() (queued, tracking int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, c := range b.clients {
		queued += int64(c.Queued())
	}
	return queued, b.memory()
}
