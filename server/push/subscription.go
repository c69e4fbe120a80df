package push

import (
	"maps"
	"slices"

	"kvstore/cluster/pubsub"
	"kvstore/resp"
)

// subscription is a client's interest in a channel or a pattern.
type subscription struct {
	client *Client
	kind   pubsub.Kind
	name   string
	inHub  *pubsub.Subscription // nil after its end; belongs to the client's owner
}

// Encode implements pubsub.Subscriber. It leaves out the first byte, which depends on the protocol.
func (s *subscription) Encode(channel, payload []byte) []byte {
	const framing = 56
	b := make([]byte, 0, framing+len(s.name)+len(channel)+len(payload))
	switch s.kind {
	case pubsub.Pattern:
		b = resp.AppendBulk(append(b, "4\r\n$8\r\npmessage\r\n"...), []byte(s.name))
	case pubsub.Shard:
		b = append(b, "3\r\n$8\r\nsmessage\r\n"...)
	default:
		b = append(b, "3\r\n$7\r\nmessage\r\n"...)
	}
	return resp.AppendBulk(resp.AppendBulk(b, channel), payload)
}

// Wants implements pubsub.Subscriber.
func (s *subscription) Wants(channel, payload []byte) bool {
	if s.client.HearsOf == nil {
		return true
	}
	key, isEvent := pubsub.KeyOfEvent(channel, payload)
	return !isEvent || s.client.HearsOf(key)
}

// Deliver implements pubsub.Subscriber.
func (s *subscription) Deliver(encoded []byte) { s.client.put(item{data: encoded, from: s}) }

// Missed implements pubsub.Subscriber.
func (s *subscription) Missed() {
	c := s.client
	c.mu.Lock()
	if c.state != inboxDiscarded {
		c.discard()
		c.hasMissed = true
		c.broker.missed.Add(1)
	}
	c.mu.Unlock()
	c.wake()
}

// Subscribe adds a subscription, unless the client has it. The error is pubsub.ErrTooMany.
func (c *Client) Subscribe(kind pubsub.Kind, name string) (err error) {
	if c.subscriptions[kind][name] != nil {
		return nil
	}
	c.active.Store(true)
	s := &subscription{client: c, kind: kind, name: name}
	if s.inHub, err = c.broker.Hub.Subscribe(kind, name, s, c.held); err != nil {
		return err
	}
	c.held += pubsub.SizeOf(name)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.subscriptions[kind] == nil {
		c.subscriptions[kind] = make(map[string]*subscription)
	}
	c.subscriptions[kind][name] = s
	return nil
}

// Unsubscribe ends a subscription, if the client has it. Its messages in the inbox are dropped.
func (c *Client) Unsubscribe(kind pubsub.Kind, name string) {
	s := c.subscriptions[kind][name]
	if s == nil {
		return
	}
	c.broker.Hub.Unsubscribe(s.inHub)
	s.inHub, c.held = nil, c.held-pubsub.SizeOf(name)
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.subscriptions[kind], name)
}

// Subscriptions returns the names of the client's subscriptions of a kind, in order.
func (c *Client) Subscriptions(kind pubsub.Kind) []string {
	return slices.Sorted(maps.Keys(c.subscriptions[kind]))
}

// Count returns the number that confirmations tell. Channels and patterns count together.
func (c *Client) Count(kind pubsub.Kind) int {
	if kind == pubsub.Shard {
		return len(c.subscriptions[kind])
	}
	return len(c.subscriptions[pubsub.Channel]) + len(c.subscriptions[pubsub.Pattern])
}

// Subscribed reports whether the client, which may be nil, has a subscription.
func (c *Client) Subscribed() bool {
	return c != nil && c.Count(pubsub.Channel)+c.Count(pubsub.Shard) > 0
}
