package push

import (
	"sync/atomic"

	"kvstore/cluster/pubsub"
)

// Tracking is the options of CLIENT TRACKING.
type Tracking struct {
	Redirect      uint64   // the client that gets the invalidations; 0 for the client itself
	Prefixes      []string // in broadcast mode: all keys with these prefixes are reported; never modified
	OptIn, OptOut bool
	NoLoop        bool // the client's own writes are not reported
}

// Broadcast reports whether keys are tracked by prefix instead of by reads.
func (t Tracking) Broadcast() bool { return len(t.Prefixes) > 0 }

// tracker is a client's tracking from ON to OFF. It changes under Broker.mu and Client.mu.
type tracker struct {
	Tracking
	client *Client       // nil after OFF
	broken atomic.Bool   // the client of Redirect is gone
	route  *pubsub.Route // to that client at another node, or nil; guarded by Broker.mu alone
}

// Track turns tracking on, or changes its options. The prefixes must include the present ones.
// route is nil unless the client of Redirect is at another node.
func (c *Client) Track(options Tracking, route *pubsub.Route) {
	b := c.broker
	c.active.Store(true)
	b.mu.Lock()
	c.mu.Lock()
	if c.tracker == nil {
		c.tracker = &tracker{client: c}
	}
	t := c.tracker
	t.Tracking, t.route = options, route
	t.broken.Store(false)
	c.mu.Unlock()
	b.trackers[t] = struct{}{}
	for _, p := range options.Prefixes {
		if b.prefixes[p] == nil {
			b.prefixes[p] = make(trackers)
		}
		b.prefixes[p][t] = struct{}{}
	}
	b.mu.Unlock()
	if options.Broadcast() {
		b.Follow()
	}
}

// StopTracking turns tracking off. The client's entries in the table of keys are removed lazily.
func (c *Client) StopTracking() {
	b, t := c.broker, c.tracker
	if t == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, p := range t.Prefixes {
		if delete(b.prefixes[p], t); len(b.prefixes[p]) == 0 {
			delete(b.prefixes, p)
		}
	}
	if delete(b.trackers, t); len(b.trackers) == 0 {
		b.forgetKeys()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.tracker, t.client = nil, nil
}

// TracksReads reports whether the keys that the next command reads are tracked. caching says that
// CLIENT CACHING precedes it.
func (c *Client) TracksReads(caching bool) bool {
	t := c.tracker
	return t != nil && !t.Broadcast() && (caching || !t.OptIn) && !(caching && t.OptOut)
}

// tell sends an invalidation to a tracker, unless it has written the key itself and does not want
// to know. The caller holds mu.
func (b *Broker) tell(t *tracker, it item, writer uint64) {
	switch {
	case t.client == nil, t.NoLoop && t.client.id == writer:
	case t.Redirect == 0:
		t.client.put(it)
	default:
		b.redirect(t, it)
	}
}
