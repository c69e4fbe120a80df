package push

import (
	"encoding/binary"
	"slices"

	"github.com/tidwall/redcon"

	"kvstore/cluster/ring"
)

// A client may redirect its invalidations to a listener at another node. The client's node tracks the keys, and sends
// each invalidation there:
//
//	itemKind 1 ‖ length of the prefix 4 ‖ key
const redirectHead = 1 + 4

// redirect passes an invalidation to the listener of a tracker. The caller holds mu.
func (b *Broker) redirect(t *tracker, it item) {
	switch listener := b.clients[t.Redirect]; {
	case listener != nil:
		listener.putRedirected(it)
	case t.route != nil && t.route.Send(binary.LittleEndian.AppendUint32([]byte{byte(it.kind)}, uint32(it.prefix)), it.data):
		t.broken.Store(false)
	default:
		t.reportBroken()
	}
}

func (c *Client) putRedirected(it item) {
	it.redirected = true
	c.active.Store(true)
	c.put(it)
}

func (t *tracker) reportBroken() {
	t.broken.Store(true)
	t.client.put(item{kind: itemBrokenRedirect, data: redcon.AppendUint(nil, t.Redirect)})
}

// Listen notes that a node is about to redirect invalidations to a client, and reports whether that exists.
func (b *Broker) Listen(client uint64, to ring.NodeID) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	c := b.clients[client]
	if c != nil && !slices.Contains(c.listensTo, to) {
		c.listensTo = append(c.listensTo, to)
	}
	return c != nil
}

// Redirected implements pubsub.Listeners. An invalidation that it cannot read stands for all keys.
func (b *Broker) Redirected(client uint64, body []byte) bool {
	it := item{kind: itemAllKeys}
	if len(body) >= redirectHead {
		kind, prefix, key := itemKind(body[0]), binary.LittleEndian.Uint32(body[1:]), body[redirectHead:]
		if (kind == itemKey || kind == itemBroadcast) && prefix <= uint32(len(key)) {
			it = item{kind: kind, prefix: int32(prefix), data: slices.Clone(key)}
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	c := b.clients[client]
	if c != nil {
		c.putRedirected(it)
	}
	return c != nil
}

// Missed implements pubsub.Listeners.
func (b *Broker) Missed(from ring.NodeID) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, c := range b.clients {
		if slices.Contains(c.listensTo, from) {
			c.putRedirected(item{kind: itemAllKeys})
		}
	}
}

// Gone implements pubsub.Listeners.
func (b *Broker) Gone(client uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for t := range b.trackers {
		if t.Redirect == client && t.route != nil {
			t.route = nil
			t.reportBroken()
		}
	}
}
