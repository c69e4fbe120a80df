package pubsub

import (
	"encoding/binary"

	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
)

// Cache knows which keys the clients of this node have cached.
type Cache interface {
	// Changed reports a change of a key in any database. writer is the client of this node that made
	// it, or 0.
	Changed(key []byte, writer uint64)
	// Read reports that a transaction of a client of this node is about to read a key.
	Read(key []byte, reader uint64)
	// Reset reports that any key may have changed.
	Reset()
}

// SetCache asks all nodes to report all changes of keys to c; nil ends that. After Sync, c hears of
// every write that a quorum read does not see.
func (h *Hub) SetCache(c Cache) {
	h.mu.Lock()
	defer h.mu.Unlock()
	var i interest
	if h.cache = c; c != nil {
		i.clients = 1
	}
	h.setLocal(h.open(changes, ""), i)
}

func (h *Hub) currentCache() Cache {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return h.cache
}

// resetCache reports that changes may have been missed. The caller holds mu.
func (h *Hub) resetCache() {
	if h.cache != nil {
		h.cache.Reset()
	}
}

// Read tells the Cache of a node that a transaction of its client is about to read a key here.
func (h *Hub) Read(node ring.NodeID, client uint64, key []byte) {
	if node != h.o.Self {
		h.peer(node).out.send(noticeRead, binary.AppendUvarint(nil, client), key)
	} else if c := h.currentCache(); c != nil {
		c.Read(key, client)
	}
}

// Written reports a write that this node has run as the soft primary.
func (h *Hub) Written(c *nodestate.Change) {
	writer := c.Writer
	if writer.Node == h.o.Self && writer.Request != 0 { // a transaction has gone to another node, and has a branch here
		writer.Client = h.o.ClientOf(writer.Request)
	}
	h.changed(c.Key.Name, writer)
	if c.Expired && h.ReportsExpired() {
		h.publishEvent(c.Key.DB, c.Key.Name, "expired")
	}
	for _, event := range c.Events {
		h.publishEvent(c.Key.DB, c.Key.Name, event)
	}
}

// ReportsExpired reports whether the event expired is wanted.
func (h *Hub) ReportsExpired() bool { return Events(h.events.Load()).has(op.EventExpired) }

// Expired reports that the deadline of a key has passed at one of its replicas. That suffices to
// invalidate caches. The event needs a confirmation.
func (h *Hub) Expired(k replica.Key, confirmed bool) {
	h.changed(k.Name, nodestate.Writer{})
	if confirmed && h.ReportsExpired() {
		h.publishEvent(k.DB, k.Name, "expired")
	}
}

// TellReported passes a body to Options.Reported of a node, behind the events so far. It may be lost.
func (h *Hub) TellReported(node ring.NodeID, body []byte) {
	h.peer(node).out.send(noticeReported, body)
}

// Stored reports that the local copy of a key has changed; see replica.Observer.
func (h *Hub) Stored(k replica.Key, reported bool) {
	h.wakeQueues(k.Token)
	if !reported {
		h.changed(k.Name, nodestate.Writer{})
	}
}

// Flushed reports to this node's Cache that any key may have changed.
func (h *Hub) Flushed() {
	h.mu.RLock()
	defer h.mu.RUnlock()
	h.resetCache()
}

// changed tells the caches of all nodes of a change.
func (h *Hub) changed(key []byte, writer nodestate.Writer) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	t := h.topics[changes][""]
	if t == nil {
		return
	}
	at := func(node ring.NodeID) nodestate.Writer {
		if node == writer.Node {
			return writer
		}
		return nodestate.Writer{}
	}
	if h.cache != nil {
		h.cache.Changed(key, at(h.o.Self).Client)
	}
	for _, r := range t.remote {
		w := at(r.peer.out.to)
		head := binary.AppendUvarint(make([]byte, 0, 2*binary.MaxVarintLen64), w.Client)
		r.peer.out.send(noticeChanged, binary.AppendUvarint(head, w.Request), key)
	}
}
