package push

import (
	"sync"
	"sync/atomic"

	"kvstore/cluster/pubsub"
	"kvstore/cluster/ring"
)

// Client is the subscriptions, the tracking and the inbox of one connection.
type Client struct {
	// HearsOf limits the keyspace events to some keys, unless it is nil. It takes no lock, and is set before the first subscription.
	HearsOf func(key []byte) bool

	broker *Broker
	id     uint64
	wake   func()
	active atomic.Bool
	held   int // the size of the subscriptions; belongs to the owner

	listensTo []ring.NodeID // that redirect invalidations to the client; guarded by Broker.mu

	// The owner changes these under mu, and reads them without it.
	subscriptions [pubsub.Shard + 1]map[string]*subscription
	tracker       *tracker // nil while tracking is off; also changes under Broker.mu

	mu sync.Mutex
	inbox
}

// Active reports whether the client has ever subscribed, tracked keys or got an item.
func (c *Client) Active() bool { return c.active.Load() }

// Hub returns the hub of the client's node.
func (c *Client) Hub() *pubsub.Hub { return c.broker.Hub }

// Reset ends all subscriptions and the tracking.
func (c *Client) Reset() {
	for kind, byName := range c.subscriptions {
		for name := range byName {
			c.Unsubscribe(pubsub.Kind(kind), name)
		}
	}
	c.StopTracking()
}

// Close ends the client with its connection.
func (c *Client) Close() {
	c.Reset()
	c.broker.mu.Lock()
	defer c.broker.mu.Unlock()
	delete(c.broker.clients, c.id)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.discard()
}

// Info describes a client.
type Info struct {
	Subscriptions  [pubsub.Shard + 1]int // by kind
	Queued         int                   // bytes in the inbox
	Tracks         bool
	BrokenRedirect bool
	Tracking
}

// Subscribed reports whether the client has a subscription.
func (i Info) Subscribed() bool { return i.Subscriptions != [len(i.Subscriptions)]int{} }

// Info describes the client, which may be nil.
func (c *Client) Info() (i Info) {
	if c == nil || !c.Active() {
		return i
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for kind, byName := range c.subscriptions {
		i.Subscriptions[kind] = len(byName)
	}
	i.Queued = c.queued
	if t := c.tracker; t != nil {
		i.Tracks, i.BrokenRedirect, i.Tracking = true, t.broken.Load(), t.Tracking
	}
	return i
}
